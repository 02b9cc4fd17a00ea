//! Integer newtypes with one meaning each.
//!
//! There is no `From<u64>`: converting a height to a count, or a round to a nonce, must
//! be explicit. In JSON, 64-bit numbers are strings, because many JSON parsers round
//! them.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use crate::schema::{self, json_schema_as};
use crate::text::{excerpt, json_as_text};

/// Declares an integer newtype.
macro_rules! number {
    ($(#[$doc:meta])* $name:ident($raw:ty)) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash,
            borsh::BorshSerialize, borsh::BorshDeserialize,
        )]
        pub struct $name($raw);

        impl $name {
            /// Wraps a number.
            pub const fn new(raw: $raw) -> Self {
                Self(raw)
            }

            /// Returns the raw number.
            pub const fn get(self) -> $raw {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = NumberError;

            fn from_str(text: &str) -> Result<Self, NumberError> {
                parse_number(text).map(Self)
            }
        }

        json_as_text!($name);
        json_schema_as!($name, schema::decimal(<$raw>::BITS));
    };
}

number!(
    /// Height of a block in the chain; the first block has height 1.
    Height(u64)
);
number!(
    /// Number of blocks, such as the distance between two heights.
    BlockCount(u64)
);
number!(
    /// Consensus round of a height; the first is round 0.
    Round(u32)
);
number!(
    /// Number of an epoch of proof of stake, counted from the Unix epoch.
    Epoch(u64)
);
number!(
    /// Number of earlier changes of the validator set, the consensus or the rules.
    Era(u32)
);
number!(
    /// Version of the execution rules.
    RulesVersion(u32)
);
number!(
    /// Expected number of hashes for a proof of work.
    HashCount(u128)
);
number!(
    /// Position of an account in the tree of a rollup.
    RollupAccountId(u32)
);
number!(
    /// Number of earlier transactions of an account.
    Nonce(u64)
);
number!(
    /// Milliseconds since the Unix epoch, according to the block proposer's clock.
    TimestampMs(u64)
);
number!(
    /// Duration in milliseconds.
    DurationMs(u64)
);
number!(
    /// Weight of a validator's vote.
    VotingPower(u64)
);
number!(
    /// Execution cost in compute units, the same on every machine (gas).
    Compute(u64)
);
number!(
    /// Number of bytes.
    ByteCount(u64)
);
number!(
    /// Solution of a proof of work, for a transaction or a block.
    WorkNonce(u64)
);
number!(
    /// Application-defined code for the cause of a failed transaction.
    FailureCode(u32)
);
number!(
    /// Number of leaves of a Merkle tree.
    LeafCount(u64)
);
number!(
    /// Index of a leaf in a Merkle tree, counted from 0.
    LeafIndex(u64)
);
number!(
    /// Number of a governance proposal; the first has number 1.
    ProposalId(u64)
);
number!(
    /// Value of a network parameter in its smallest unit.
    ParameterValue(u128)
);

impl Height {
    /// Height of the first block.
    pub const FIRST: Self = Self(1);

    /// Returns the next height.
    pub const fn next(self) -> Option<Self> {
        match self.0.checked_add(1) {
            Some(next) => Some(Self(next)),
            None => None,
        }
    }

    /// Returns the previous height; `None` below the first block.
    pub const fn previous(self) -> Option<Self> {
        if self.0 > 1 {
            Some(Self(self.0 - 1))
        } else {
            None
        }
    }

    /// Returns the number of blocks from `earlier` to `self`; `None` if `earlier` is
    /// higher.
    pub const fn since(self, earlier: Self) -> Option<BlockCount> {
        match self.0.checked_sub(earlier.0) {
            Some(count) => Some(BlockCount(count)),
            None => None,
        }
    }

    /// Returns the height `count` blocks later.
    pub const fn after(self, count: BlockCount) -> Option<Self> {
        match self.0.checked_add(count.0) {
            Some(height) => Some(Self(height)),
            None => None,
        }
    }
}

impl Round {
    /// First round of a height.
    pub const FIRST: Self = Self(0);

    /// Returns the next round.
    pub const fn next(self) -> Option<Self> {
        match self.0.checked_add(1) {
            Some(next) => Some(Self(next)),
            None => None,
        }
    }
}

impl Nonce {
    /// Returns the next nonce.
    pub const fn next(self) -> Option<Self> {
        match self.0.checked_add(1) {
            Some(next) => Some(Self(next)),
            None => None,
        }
    }
}

/// Error for a text that is not a number in plain decimal digits.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberError {
    /// The text is empty.
    #[error("a number is missing")]
    Empty,
    /// The text contains a character that is not a digit, or a leading zero or sign.
    #[error("{0} is not a plain decimal number")]
    NotPlain(String),
    /// The number exceeds the range of the type.
    #[error("{0} is too large")]
    TooLarge(String),
}

/// Parses a number in its canonical spelling: digits, no sign, no leading zero.
fn parse_number<T: FromStr<Err = ParseIntError>>(text: &str) -> Result<T, NumberError> {
    if text.is_empty() {
        return Err(NumberError::Empty);
    }
    let plain = text.bytes().all(|byte| byte.is_ascii_digit());
    if !plain || (text.len() > 1 && text.starts_with('0')) {
        return Err(NumberError::NotPlain(excerpt(text)));
    }
    text.parse()
        .map_err(|_| NumberError::TooLarge(excerpt(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn height_difference_is_a_count_and_never_negative() {
        assert_eq!(
            Height::new(9).since(Height::new(4)),
            Some(BlockCount::new(5))
        );
        assert_eq!(Height::new(4).since(Height::new(9)), None);
        assert_eq!(Height::FIRST.previous(), None);
        assert_eq!(Height::new(u64::MAX).next(), None);
    }

    #[test]
    fn arithmetic_never_wraps() {
        assert_eq!(
            Height::new(7).after(BlockCount::new(3)),
            Some(Height::new(10))
        );
        assert_eq!(Height::new(7).after(BlockCount::new(u64::MAX)), None);
        assert_eq!(Height::new(2).previous(), Some(Height::FIRST));
        assert_eq!(Round::FIRST.next(), Some(Round::new(1)));
        assert_eq!(Round::new(u32::MAX).next(), None);
        assert_eq!(Nonce::new(0).next(), Some(Nonce::new(1)));
        assert_eq!(Nonce::new(u64::MAX).next(), None);
    }

    #[test]
    fn number_has_one_spelling() {
        assert_eq!("42".parse::<Height>(), Ok(Height::new(42)));
        assert_eq!("0".parse::<Height>(), Ok(Height::new(0)));
        assert_eq!("".parse::<Height>(), Err(NumberError::Empty));
        for text in ["+1", "-1", "007", "1.0", "1e3", " 1", "0x10", "१"] {
            assert_eq!(
                text.parse::<Height>(),
                Err(NumberError::NotPlain(excerpt(text)))
            );
        }
        let large = "18446744073709551616";
        assert_eq!(
            large.parse::<Height>(),
            Err(NumberError::TooLarge(excerpt(large)))
        );
    }

    #[test]
    fn json_numbers_are_strings() {
        let json = serde_json::to_string(&Height::new(u64::MAX)).unwrap();
        assert_eq!(json, "\"18446744073709551615\"");
        assert_eq!(
            serde_json::from_str::<Height>(&json).unwrap(),
            Height::new(u64::MAX)
        );
        assert!(serde_json::from_str::<Height>("7").is_err());
    }
}
