//! Encoding of state keys as row keys, preserving their order.
//!
//! The canonical encoding starts with little-endian lengths, so it does not sort like the
//! keys. A row is the kind, the name, a zero byte (names contain none), and the rest
//! unchanged. So the entries of a namespace are adjacent and sorted by key, and a write
//! set, which is sorted by key, is also sorted by row.
//!
//! Invariant: each key has one row, and rows sort like their keys, except for offences and
//! for keys that contain a number other than the index of a journal entry.

use pyralog_kv::RowError;
use pyralog_primitives::action::Key;
use pyralog_primitives::action::Name;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Address, Hash, LeafIndex};

// The first byte is the variant index, as in the canonical encoding.
const ACCOUNT: u8 = 1;
const NAMESPACE: u8 = 2;
const ENTRY: u8 = 3;
const JOURNAL: u8 = 4;
const JOURNAL_ENTRY: u8 = 5;
const NOTARIZATION: u8 = 7;
const MISSED_BLOCKS: u8 = 9;
const VALIDATOR: u8 = 14;
const DELEGATOR: u8 = 15;
const PROPOSAL: u8 = 19;
const VOTE: u8 = 20;
pub(crate) const ROW: u8 = 40;
/// Separator after a name.
const END_OF_NAME: u8 = 0;

/// State key encoded as a row key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StateRow<'a>(pub(crate) &'a [u8]);

/// Kind of state keys that can be listed. All keys of a kind have the same length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateKind {
    /// Accounts.
    Account,
    /// Notarized hashes.
    Notarization,
    /// Missed blocks of validators.
    MissedBlocks,
    /// Registered validators.
    Validator,
    /// Delegations of accounts.
    Delegator,
    /// Governance proposals.
    Proposal,
    /// Votes on proposals.
    Vote,
}

impl StateKind {
    /// Returns the first byte of the rows.
    pub(crate) fn prefix(self) -> [u8; 1] {
        [match self {
            Self::Account => ACCOUNT,
            Self::Notarization => NOTARIZATION,
            Self::MissedBlocks => MISSED_BLOCKS,
            Self::Validator => VALIDATOR,
            Self::Delegator => DELEGATOR,
            Self::Proposal => PROPOSAL,
            Self::Vote => VOTE,
        }]
    }

    /// Returns the length of the rows.
    pub(crate) fn row_bytes(self) -> usize {
        1 + match self {
            Self::Account | Self::MissedBlocks | Self::Validator | Self::Delegator => {
                Address::BYTES
            }
            Self::Proposal => size_of::<u64>(),
            Self::Vote => size_of::<u64>() + Address::BYTES,
            Self::Notarization => Hash::BYTES,
        }
    }
}

/// Appends the row of a state key.
pub(crate) fn write_state_row(key: &StateKey, row: &mut Vec<u8>) {
    match key {
        StateKey::Account { address } => {
            row.push(ACCOUNT);
            row.extend_from_slice(address.as_bytes());
        }
        StateKey::Namespace { namespace } => {
            row.push(NAMESPACE);
            row.extend_from_slice(namespace.as_str().as_bytes());
        }
        StateKey::Entry { namespace, key } => {
            write_tag_and_name(ENTRY, namespace, row);
            row.extend_from_slice(key);
        }
        StateKey::Row { database, key } => {
            write_tag_and_name(ROW, database, row);
            row.extend_from_slice(key);
        }
        StateKey::Journal { journal } => {
            row.push(JOURNAL);
            row.extend_from_slice(journal.as_str().as_bytes());
        }
        StateKey::JournalEntry { journal, index } => {
            write_tag_and_name(JOURNAL_ENTRY, journal, row);
            row.extend_from_slice(&index.get().to_be_bytes());
        }
        StateKey::Notarization { digest } => {
            row.push(NOTARIZATION);
            row.extend_from_slice(digest.as_bytes());
        }
        StateKey::MissedBlocks { validator } => {
            row.push(MISSED_BLOCKS);
            row.extend_from_slice(validator.as_bytes());
        }
        // The other kinds have few keys, or are never read in order.
        other => row.extend_from_slice(&other.encode()),
    }
}

fn write_tag_and_name(kind: u8, name: &Name, row: &mut Vec<u8>) {
    row.push(kind);
    row.extend_from_slice(name.as_str().as_bytes());
    row.push(END_OF_NAME);
}

/// Returns the common prefix of the rows of all entries of a namespace.
pub(crate) fn entries_prefix(namespace: &Name) -> Vec<u8> {
    let mut prefix = Vec::new();
    write_tag_and_name(ENTRY, namespace, &mut prefix);
    prefix
}

/// Returns the common prefix of the rows of a shared database.
pub(crate) fn database_prefix(database: &Name) -> Vec<u8> {
    let mut prefix = Vec::new();
    write_tag_and_name(ROW, database, &mut prefix);
    prefix
}

impl StateRow<'_> {
    /// Decodes the state key.
    pub(crate) fn key(self) -> Result<StateKey, RowError> {
        let (kind, rest) = self.0.split_first().ok_or(RowError::Length)?;
        Ok(match *kind {
            ACCOUNT => StateKey::Account {
                address: Address::new(decode_array(rest)?),
            },
            NAMESPACE => StateKey::Namespace {
                namespace: decode_name(rest)?,
            },
            ENTRY => {
                let (namespace, key) = split_name(rest)?;
                let key = Key::new(key.to_vec()).map_err(|_| RowError::Length)?;
                StateKey::Entry { namespace, key }
            }
            ROW => {
                let (database, key) = split_name(rest)?;
                let key = Key::new(key.to_vec()).map_err(|_| RowError::Length)?;
                StateKey::Row { database, key }
            }
            JOURNAL => StateKey::Journal {
                journal: decode_name(rest)?,
            },
            JOURNAL_ENTRY => {
                let (journal, index) = split_name(rest)?;
                let index = LeafIndex::new(u64::from_be_bytes(decode_array(index)?));
                StateKey::JournalEntry { journal, index }
            }
            NOTARIZATION => StateKey::Notarization {
                digest: Hash::new(decode_array(rest)?),
            },
            MISSED_BLOCKS => StateKey::MissedBlocks {
                validator: Address::new(decode_array(rest)?),
            },
            _ => StateKey::decode(self.0)?,
        })
    }
}

fn decode_array<const N: usize>(bytes: &[u8]) -> Result<[u8; N], RowError> {
    bytes.try_into().map_err(|_| RowError::Length)
}

fn decode_name(bytes: &[u8]) -> Result<Name, RowError> {
    let text = std::str::from_utf8(bytes).map_err(|_| RowError::Name)?;
    Name::new(text).map_err(|_| RowError::Name)
}

fn split_name(bytes: &[u8]) -> Result<(Name, &[u8]), RowError> {
    let end = bytes.iter().position(|byte| *byte == END_OF_NAME);
    let (text, rest) = bytes.split_at(end.ok_or(RowError::Length)?);
    Ok((decode_name(text)?, &rest[1..]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pyralog_primitives::action::KEY_BYTES_MAX;

    fn row(key: &StateKey) -> Vec<u8> {
        let mut row = Vec::new();
        write_state_row(key, &mut row);
        row
    }

    fn samples() -> Vec<StateKey> {
        let name = |text: &str| Name::new(text).unwrap();
        let mut keys = vec![StateKey::Chain];
        for byte in [0, 1, 255] {
            let address = Address::new([byte; 20]);
            keys.push(StateKey::Account { address });
            let digest = Hash::new([byte; 32]);
            keys.push(StateKey::Notarization { digest });
            let validator = address;
            keys.push(StateKey::MissedBlocks { validator });
        }
        for text in ["a", "a.b", "a-b", "aa", "b"] {
            keys.push(StateKey::Namespace {
                namespace: name(text),
            });
            keys.push(StateKey::Journal {
                journal: name(text),
            });
            for index in [0, 1, 255, 256, u64::MAX] {
                let (journal, index) = (name(text), LeafIndex::new(index));
                keys.push(StateKey::JournalEntry { journal, index });
            }
            for key in [
                vec![],
                vec![0],
                vec![0, 0],
                vec![1],
                vec![255; KEY_BYTES_MAX],
            ] {
                let (namespace, key) = (name(text), Key::new(key).unwrap());
                keys.push(StateKey::Entry { namespace, key });
            }
        }
        keys
    }

    #[test]
    fn rows_round_trip() {
        for key in samples() {
            assert_eq!(StateRow(&row(&key)).key(), Ok(key));
        }
    }

    #[test]
    fn rows_sort_like_keys() {
        let mut keys = samples();
        keys.sort();
        assert!(keys.is_sorted_by(|one, next| row(one) < row(next)));
    }

    #[test]
    fn first_byte_is_the_variant_index() {
        for key in samples() {
            assert_eq!(row(&key)[0], key.encode()[0]);
        }
    }

    #[test]
    fn governance_and_staking_rows_have_the_prefix_and_length_of_their_kind() {
        let (address, proposal) = (
            Address::new([1; 20]),
            pyralog_primitives::ProposalId::new(1),
        );
        for (kind, key) in [
            (
                StateKind::Validator,
                StateKey::Validator { validator: address },
            ),
            (
                StateKind::Delegator,
                StateKey::Delegator { delegator: address },
            ),
            (StateKind::Proposal, StateKey::Proposal { proposal }),
            (
                StateKind::Vote,
                StateKey::Vote {
                    proposal,
                    voter: address,
                },
            ),
        ] {
            let row = row(&key);
            assert!(row.starts_with(&kind.prefix()), "{key:?}");
            assert_eq!(row.len(), kind.row_bytes(), "{key:?}");
        }
    }

    #[test]
    fn invalid_rows_are_rejected() {
        for bytes in [
            &[][..],
            &[1, 2],
            &[2, 0xff],
            &[3, b'a'],
            &[5, b'a', 0, 1],
            &[200],
        ] {
            assert!(StateRow(bytes).key().is_err(), "{bytes:?}");
        }
    }
}
