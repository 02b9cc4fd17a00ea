//! Export of constraints in iden3's `.r1cs` format, for ceremonies with snarkjs.
//!
//! ```text
//! "r1cs" │ version 1 (u32) │ sections 3 (u32)
//! section: kind (u32) │ bytes (u64) │ content
//!   1  bytes of a number (u32) │ order 32 │ wires, outputs, public, others (u32 each)
//!      │ labels (u64) │ constraints (u32)
//!   2  for each constraint three sums: count (u32), and wire (u32) and factor 32 for each
//!   3  the label of each wire (u64)
//! ```
//!
//! Numbers are little-endian. There are no outputs: public wires are inputs.

use ark_bn254::Fr;
use ark_ff::{BigInteger, PrimeField};

use crate::constraints::{Constraints, LinearCombination};

const FIELD_ELEMENT_BYTES: u32 = 32;

impl Constraints {
    /// Encodes all constraints in iden3's `.r1cs` format.
    pub fn to_r1cs(&self) -> Vec<u8> {
        let mut bytes = b"r1cs".to_vec();
        write_u32(&mut bytes, 1);
        write_u32(&mut bytes, 3);
        write_section(&mut bytes, 1, &self.header());
        let mut rows = Vec::new();
        for sum in self.rows.iter().flatten() {
            write_linear_combination(&mut rows, sum);
        }
        write_section(&mut bytes, 2, &rows);
        let labels = (0..self.wire_count as u64).flat_map(u64::to_le_bytes);
        write_section(&mut bytes, 3, &labels.collect::<Vec<_>>());
        bytes
    }

    fn header(&self) -> Vec<u8> {
        let mut header = Vec::new();
        write_u32(&mut header, FIELD_ELEMENT_BYTES as usize);
        header.extend(Fr::MODULUS.to_bytes_le());
        write_u32(&mut header, self.wire_count);
        write_u32(&mut header, 0);
        write_u32(&mut header, self.public_count);
        write_u32(&mut header, self.wire_count - self.public_count - 1);
        header.extend((self.wire_count as u64).to_le_bytes());
        write_u32(&mut header, self.rows.len());
        header
    }
}

fn write_section(bytes: &mut Vec<u8>, kind: usize, content: &[u8]) {
    write_u32(bytes, kind);
    bytes.extend((content.len() as u64).to_le_bytes());
    bytes.extend(content);
}

fn write_linear_combination(bytes: &mut Vec<u8>, sum: &LinearCombination) {
    write_u32(bytes, sum.len());
    for (wire, factor) in sum {
        write_u32(bytes, *wire);
        bytes.extend(factor.into_bigint().to_bytes_le());
    }
}

fn write_u32(bytes: &mut Vec<u8>, number: usize) {
    let number = u32::try_from(number).expect("a circuit in memory has fewer than 2³² wires");
    bytes.extend(number.to_le_bytes());
}
