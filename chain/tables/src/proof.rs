//! Proof file of a row in a shared database.
//!
//! The row is a value of the state, so a chain proof covers it. The file adds the names and types of the
//! columns, which the row names by their hash, and the openings of private columns.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::action::Name;
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::state::StateKey;
use pyralog_records::{Column, ColumnValues, FIELD_COUNT_MAX, Schema};

use crate::private::Disclosure;
use crate::state::{RowState, table_of};

/// Proof that a row was in a shared database after a block.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct SharedRowProof {
    magic: [u8; 8],
    /// Proof of the row in the state.
    pub chain: ChainProof,
    schema: Schema,
    disclosures: List<Disclosure, FIELD_COUNT_MAX>,
}

impl Canonical for SharedRowProof {
    const ENCODED_BYTES_MAX: usize = ChainProof::ENCODED_BYTES_MAX + 2 * Schema::ENCODED_BYTES_MAX;
}

/// Reason why a file does not prove a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SharedProofError {
    /// The claim is about something else, or the row does not exist.
    #[error("the file does not contain a row of a shared database")]
    NoRow,
    /// The claim is about something else, or the row exists.
    #[error("the file does not show that its key is absent")]
    NoAbsence,
    /// The schema is not that of the row.
    #[error("the names and types of the columns are not those of the row")]
    Schema,
    /// A disclosed value is wrong.
    #[error("a disclosed value does not match its commitment")]
    Disclosure,
}

/// Content of a proof.
#[derive(Clone, Debug)]
pub struct SharedRow<'a> {
    /// The database.
    pub database: Name,
    /// Schema of the row, with the name of its table.
    pub schema: &'a Schema,
    /// The row.
    pub state: RowState,
    /// Columns with their values.
    pub columns: Vec<(&'a Column, ProvedCell)>,
}

/// Value of a column in a proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProvedCell {
    /// NULL.
    Null,
    /// Value of a public column.
    Public(Vec<u8>),
    /// Value of a private column that the file discloses.
    Disclosed(Vec<u8>),
    /// Value of a private column that the file does not disclose.
    Hidden,
}

/// Database, key and value.
type ClaimedValue<'a> = (Name, Vec<u8>, Option<&'a [u8]>);

/// Returns the claim of a chain proof about a shared database.
pub(crate) fn claimed_value(chain: &ChainProof) -> Option<ClaimedValue<'_>> {
    let Claim::State { proof } = &chain.claim else {
        return None;
    };
    let Ok(StateKey::Row { database, key }) = StateKey::decode(&proof.key) else {
        return None;
    };
    Some((database, key.into_vec(), proof.value()))
}

impl SharedRowProof {
    /// First bytes of a file, with the version of its format.
    pub const MAGIC: [u8; 8] = *b"PYRSHR\x01\0";

    /// Assembles a proof.
    pub fn new(
        chain: ChainProof,
        schema: Schema,
        disclosures: List<Disclosure, FIELD_COUNT_MAX>,
    ) -> Self {
        Self {
            magic: Self::MAGIC,
            chain,
            schema,
            disclosures,
        }
    }

    /// Returns the key and the value that a chain proof claims for a row.
    pub fn claimed_row(chain: &ChainProof) -> Option<(Name, Vec<u8>, RowState)> {
        let (database, key, value) = claimed_value(chain)?;
        table_of(&key)?;
        Some((database, key, RowState::decode(value?).ok()?))
    }

    /// Checks schema and disclosures against the claim. The caller must verify [`Self::chain`] too.
    pub fn open(&self) -> Result<SharedRow<'_>, SharedProofError> {
        let claimed = Self::claimed_row(&self.chain).filter(|_| self.magic == Self::MAGIC);
        let (database, key, state) = claimed.ok_or(SharedProofError::NoRow)?;
        if self.schema.hash() != state.schema {
            return Err(SharedProofError::Schema);
        }
        let private = |column| {
            state
                .private
                .iter()
                .find(|(position, _)| *position == column)
        };
        for disclosure in self.disclosures.iter() {
            let commitment = private(disclosure.column).map(|(_, value)| value.commitment);
            if commitment != Some(disclosure.commitment(&key)) {
                return Err(SharedProofError::Disclosure);
            }
        }
        let names = self
            .schema
            .fields
            .iter()
            .flat_map(|field| field.columns.iter());
        let cells = ColumnValues::new(&state.values)
            .map_while(Result::ok)
            .zip(0..);
        let cells = cells.map(|(cell, column)| {
            let disclosed = self
                .disclosures
                .iter()
                .find(|disclosure| disclosure.column == column);
            match (cell, disclosed) {
                (Some(cell), _) => ProvedCell::Public(cell.to_vec()),
                (None, Some(disclosed)) => ProvedCell::Disclosed(disclosed.cell.clone()),
                (None, None) if private(column).is_some() => ProvedCell::Hidden,
                (None, None) => ProvedCell::Null,
            }
        });
        let columns = names.zip(cells).collect();
        Ok(SharedRow {
            database,
            schema: &self.schema,
            state,
            columns,
        })
    }
}
