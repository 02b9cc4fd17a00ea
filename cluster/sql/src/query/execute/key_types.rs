//! Check of the keys that plan nodes sort, group and join by.
//!
//! Ordered maps and sorts cannot fail in a comparison. So each key passes this check first, and a mistake of the
//! binder or of a function is an internal error instead of a wrong answer.

use pyralog_types::{Datum, SqlError};

/// First value of each column of some keys that is not NULL.
#[derive(Default)]
pub(super) struct KeyTypes(Vec<Datum>);

impl KeyTypes {
    /// Checks that a key has the types of the earlier ones.
    pub(super) fn check(&mut self, key: &[Datum]) -> Result<(), SqlError> {
        self.0.resize(key.len(), Datum::Null);
        for (sample, value) in self.0.iter_mut().zip(key) {
            if sample.is_null() {
                sample.clone_from(value);
            }
            sample.check_comparable(value)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_different_types_are_rejected_also_after_nulls() {
        let mut types = KeyTypes::default();
        types.check(&[Datum::Int4(1), Datum::Null]).unwrap();
        types.check(&[Datum::Null, Datum::Int8(1)]).unwrap();
        assert!(types.check(&[Datum::Int8(1), Datum::Null]).is_err());
        assert!(types.check(&[Datum::Null, Datum::Int4(1)]).is_err());
    }
}
