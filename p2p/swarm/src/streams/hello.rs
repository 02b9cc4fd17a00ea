//! The handshake message: the first frame in each direction.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_p2p::PeerId;
use pyralog_primitives::codec::{Canonical, Version};
use pyralog_primitives::{BadSignature, GenesisHash, PublicKey, SecretKey, SignBytes, Signature};

use crate::admission::Admission;

/// Proof that a node belongs to a validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ValidatorProof {
    /// Validator to which the node belongs.
    pub validator: PublicKey,
    /// Signature of the validator over [`SignBytes::node_of_validator`].
    pub signature: Signature,
}

impl ValidatorProof {
    /// Signs a proof with the key of the validator.
    pub fn sign(validator: &SecretKey, genesis: GenesisHash, node: PeerId) -> Self {
        let message = SignBytes::node_of_validator(genesis, &node.get());
        Self {
            validator: validator.public_key(),
            signature: validator.sign(&message),
        }
    }

    /// Verifies that the proof is for this node in this network.
    pub fn verify(&self, genesis: GenesisHash, node: PeerId) -> Result<(), BadSignature> {
        let message = SignBytes::node_of_validator(genesis, &node.get());
        self.validator.verify(&message, &self.signature)
    }
}

/// Handshake message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Hello {
    /// Encoding version.
    pub version: Version,
    /// Full genesis hash; protocol names contain only its first digits.
    pub genesis: GenesisHash,
    /// Proof that the node belongs to a validator, if it does.
    /// [Verify](ValidatorProof::verify) it before use.
    pub proof: Option<ValidatorProof>,
    /// Proof of work for the key of the node.
    pub work_nonce: u64,
    /// Conditions of the node for its peers.
    pub admission: Admission,
    /// Set if the node is a light client.
    pub is_light: bool,
}

impl Hello {
    /// Creates the message of a full node without proofs and conditions.
    pub fn new(genesis: GenesisHash) -> Self {
        Self {
            version: Version::V1,
            genesis,
            proof: None,
            work_nonce: 0,
            admission: Admission::default(),
            is_light: false,
        }
    }
}

impl Canonical for Hello {
    const ENCODED_BYTES_MAX: usize = 1 + 32 + 1 + 32 + Signature::BYTES + 8 + 2 + 1;
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::{Hash, SecretKey};

    use super::*;

    fn hello(node: PeerId) -> Hello {
        let validator = SecretKey::from_seed(&[5; SecretKey::SEED_BYTES]);
        let genesis = GenesisHash::new(Hash::new([1; 32]));
        Hello {
            proof: Some(ValidatorProof::sign(&validator, genesis, node)),
            ..Hello::new(genesis)
        }
    }

    #[test]
    fn proof_is_valid_for_one_node_in_one_network() {
        let node = |number| PeerId::new(PublicKey::new([number; 32]));
        let hello = hello(node(2));
        let proof = hello.proof.unwrap();
        assert_eq!(proof.verify(hello.genesis, node(2)), Ok(()));
        assert!(proof.verify(hello.genesis, node(3)).is_err());
        assert!(proof.verify(GenesisHash::ZERO, node(2)).is_err());
    }

    #[test]
    fn handshake_has_one_encoding_and_a_fixed_length() {
        let hello = hello(PeerId::new(PublicKey::new([2; 32])));
        let bytes = hello.encode();
        assert_eq!(bytes.len(), Hello::ENCODED_BYTES_MAX);
        assert_eq!(bytes[..2], [0, 1]);
        assert_eq!(Hello::decode(&bytes), Ok(hello));
        for end in 0..bytes.len() {
            assert!(Hello::decode(&bytes[..end]).is_err(), "{end}");
        }
        let longer = [&bytes[..], &[0]].concat();
        assert!(Hello::decode(&longer).is_err());
        for version in 1..=u8::MAX {
            let mut later = bytes.clone();
            later[0] = version;
            assert!(Hello::decode(&later).is_err());
        }
    }
}
