//! Big-endian numbers at the start of a message.

/// Rest of a message. All functions return `None` if it is too short.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader<'message>(pub(crate) &'message [u8]);

impl<'message> Reader<'message> {
    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*array)
    }

    pub(crate) fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    pub(crate) fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(crate) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// Returns a value after its length; the inner `None` is NULL.
    #[expect(clippy::option_option, reason = "missing bytes and NULL are different")]
    pub(crate) fn value(&mut self) -> Option<Option<&'message [u8]>> {
        let length = self.i32()?;
        if length == -1 {
            return Some(None);
        }
        let (value, rest) = self.0.split_at_checked(usize::try_from(length).ok()?)?;
        self.0 = rest;
        Some(Some(value))
    }

    /// Returns a result if nothing is left.
    pub(crate) fn finish<T>(self, result: T) -> Option<T> {
        self.0.is_empty().then_some(result)
    }
}
