//! Canonical little-endian encoding of field elements.

use ark_bn254::Fr;
use ark_ff::PrimeField;
use pyralog_zk::groth16::PublicInput;
use rand_core::CryptoRng;

pub(crate) const FIELD_ELEMENT_BYTES: usize = 32;

/// Decodes a field element. Returns `None` if the number is not below the field order.
pub(crate) fn decode_field_element(bytes: &[u8; FIELD_ELEMENT_BYTES]) -> Option<Fr> {
    PublicInput::from_bytes(*bytes).ok().map(PublicInput::get)
}

pub(crate) fn encode_field_element(number: Fr) -> [u8; FIELD_ELEMENT_BYTES] {
    PublicInput::new(number).to_bytes()
}

/// Draws a field element. The distribution is uniform up to a bias of 2⁻²⁵⁶.
pub(crate) fn random_field_element(rng: &mut impl CryptoRng) -> Fr {
    let mut bytes = [0; 64];
    rng.fill_bytes(&mut bytes);
    Fr::from_le_bytes_mod_order(&bytes)
}
