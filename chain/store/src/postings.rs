//! Posting lists: ascending transaction positions in a block, delta-encoded.
//!
//! Each difference is a variable-length integer (LEB128): groups of seven bits, least
//! significant first; all bytes except the last have the high bit set. If every
//! transaction of a block has a term, each takes one byte.

use pyralog_kv::{RowError, RowValue};

const CONTINUATION_BIT: u8 = 0x80;

/// Encoded list of ascending positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Postings<'a>(&'a [u8]);

impl<'a> Postings<'a> {
    /// Appends the encoding of strictly ascending positions.
    pub(crate) fn write_positions(positions: impl Iterator<Item = u32>, row: &mut Vec<u8>) {
        let mut least = 0;
        for position in positions {
            write_varint(position - least, row);
            least = position + 1;
        }
    }

    /// Wraps bytes produced by [`Self::write_positions`].
    pub(crate) fn from_bytes(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Decodes the positions.
    pub(crate) fn positions(self) -> Result<Vec<u32>, RowError> {
        let (mut rest, mut least, mut positions) = (self.0, 0u32, Vec::new());
        while !rest.is_empty() {
            let difference = read_varint(&mut rest)?;
            let position = least.checked_add(difference).ok_or(RowError::Invalid)?;
            positions.push(position);
            least = position.checked_add(1).ok_or(RowError::Invalid)?;
        }
        Ok(positions)
    }
}

fn write_varint(mut number: u32, row: &mut Vec<u8>) {
    loop {
        let low =
            u8::try_from(number % u32::from(CONTINUATION_BIT)).expect("less than 128 fits a byte");
        number /= u32::from(CONTINUATION_BIT);
        if number == 0 {
            row.push(low);
            return;
        }
        row.push(low | CONTINUATION_BIT);
    }
}

fn read_varint(rest: &mut &[u8]) -> Result<u32, RowError> {
    let mut number = 0u64;
    for shift in (0..35).step_by(7) {
        let (byte, after) = rest.split_first().ok_or(RowError::Length)?;
        *rest = after;
        number |= u64::from(byte & !CONTINUATION_BIT) << shift;
        if byte & CONTINUATION_BIT == 0 {
            return u32::try_from(number).map_err(|_| RowError::Invalid);
        }
    }
    Err(RowError::Invalid)
}

impl<'a> RowValue<'a> for Postings<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_round_trip() {
        let lists: [&[u32]; 5] = [
            &[],
            &[0],
            &[0, 1, 2, 127, 128, 129, 300],
            &[u32::MAX - 1],
            &[5, 70_000, 2_000_000_000],
        ];
        for list in lists {
            let mut row = Vec::new();
            Postings::write_positions(list.iter().copied(), &mut row);
            assert_eq!(Postings::from_bytes(&row).positions().as_deref(), Ok(list));
        }
    }

    #[test]
    fn adjacent_positions_take_one_byte_each() {
        let mut row = Vec::new();
        Postings::write_positions(0..1000, &mut row);
        assert_eq!(row.len(), 1000);
    }

    #[test]
    fn overflow_and_truncation_are_errors() {
        for bytes in [
            &[0x80][..],
            &[0xff; 5],
            &[0xff, 0xff, 0xff, 0xff, 0x0f, 0],
            &[0xff; 9],
        ] {
            assert!(
                Postings::from_bytes(bytes).positions().is_err(),
                "{bytes:?}"
            );
        }
    }
}
