//! Reader of the parts of a cell.

use super::CellError;

/// Bytes that are still to be decoded.
pub(super) struct Reader<'cell> {
    rest: &'cell [u8],
}

impl<'cell> Reader<'cell> {
    pub(super) fn new(cell: &'cell [u8]) -> Self {
        Self { rest: cell }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Takes a number of bytes.
    pub(super) fn bytes(&mut self, count: usize) -> Result<&'cell [u8], CellError> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or(CellError::LENGTH)?;
        self.rest = rest;
        Ok(taken)
    }

    pub(super) fn array<const LENGTH: usize>(&mut self) -> Result<[u8; LENGTH], CellError> {
        self.bytes(LENGTH)?
            .try_into()
            .map_err(|_| CellError::LENGTH)
    }

    pub(super) fn byte(&mut self) -> Result<u8, CellError> {
        self.array().map(|[byte]| byte)
    }

    /// Takes a length `u32` and as many bytes.
    pub(super) fn sized(&mut self) -> Result<&'cell [u8], CellError> {
        let length = u32::from_le_bytes(self.array()?);
        self.bytes(usize::try_from(length).map_err(|_| CellError::LENGTH)?)
    }

    /// Fails if bytes are left.
    pub(super) fn finish(self) -> Result<(), CellError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(CellError::LENGTH)
        }
    }
}

/// Appends what `write` appends, with its length `u32` before it.
pub(super) fn write_sized(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    write(out);
    let length = u32::try_from(out.len() - start - 4).expect("parts of a cell are below 4 GiB");
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
}
