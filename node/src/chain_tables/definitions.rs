//! Definitions of the tables.

use pyralog_session::ExternalSchema;
use pyralog_sql::catalog::{
    Column, ColumnPosition, Constraint, ConstraintKind, Deferral, Index, IndexColumn, IndexTerm,
    Name, ObjectId, RowKey, SqlSchema, Table,
};
use pyralog_types::{ColumnOrder, ColumnType};

/// Name of the schema.
const SCHEMA: &str = "chain";

/// Ids that a table has for itself, its primary key and its index. The ids never change.
const IDS_PER_TABLE: u32 = 4;

/// Table of chain data. Its position determines its ids, so new ones are appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChainTable {
    Blocks,
    Transactions,
    Events,
    Accounts,
    Validators,
    MissedBlocks,
    Notarizations,
    Peers,
    Anchors,
    Registrations,
    Delegations,
    Unbondings,
    Proposals,
    Votes,
    Parameters,
    Supply,
    UnfinalizedBlocks,
}

const ALL: [ChainTable; 17] = [
    ChainTable::Blocks,
    ChainTable::Transactions,
    ChainTable::Events,
    ChainTable::Accounts,
    ChainTable::Validators,
    ChainTable::MissedBlocks,
    ChainTable::Notarizations,
    ChainTable::Peers,
    ChainTable::Anchors,
    ChainTable::Registrations,
    ChainTable::Delegations,
    ChainTable::Unbondings,
    ChainTable::Proposals,
    ChainTable::Votes,
    ChainTable::Parameters,
    ChainTable::Supply,
    ChainTable::UnfinalizedBlocks,
];

const TIME: ColumnType = ColumnType::Timestamptz(None);

/// Column: name, type, and whether it may be NULL.
type ColumnSpec = (&'static str, ColumnType, bool);

impl ChainTable {
    /// Returns the table with a key.
    pub(super) fn of_key(key: &[u8]) -> Option<Self> {
        let id = u32::from_be_bytes(*key.first_chunk()?);
        ALL.into_iter().find(|table| table.id().get() == id)
    }

    pub(super) fn id(self) -> ObjectId {
        let position = u32::from(self as u8);
        ObjectId::new(ObjectId::FIRST_EXTERNAL.get() + (position + 1) * IDS_PER_TABLE)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Blocks => "blocks",
            Self::Transactions => "transactions",
            Self::Events => "events",
            Self::Accounts => "accounts",
            Self::Validators => "validators",
            Self::MissedBlocks => "missed_blocks",
            Self::Notarizations => "notarizations",
            Self::Peers => "peers",
            Self::Anchors => "anchors",
            Self::Registrations => "registered_validators",
            Self::Delegations => "delegations",
            Self::Unbondings => "unbondings",
            Self::Proposals => "proposals",
            Self::Votes => "votes",
            Self::Parameters => "parameters",
            Self::Supply => "supply",
            Self::UnfinalizedBlocks => "unfinalized_blocks",
        }
    }

    /// Reports whether the rows belong to blocks, and their keys begin with the height.
    pub(super) fn has_heights(self) -> bool {
        matches!(self, Self::Blocks | Self::Transactions | Self::Events)
    }

    /// Returns the number of columns in the primary key, which are the first ones.
    fn key_count(self) -> usize {
        match self {
            Self::Events => 3,
            Self::Transactions | Self::Delegations | Self::Unbondings | Self::Votes => 2,
            _ => 1,
        }
    }

    /// Returns the columns in the order of the rows of [`contents`](super::contents).
    #[expect(clippy::too_many_lines, reason = "a list of definitions")]
    fn columns(self) -> Vec<ColumnSpec> {
        use ColumnType::{Bool, Int4, Int8, Jsonb, Numeric, Text};
        match self {
            Self::Blocks => vec![
                ("height", Int8, false),
                ("id", Text, false),
                ("time", TIME, false),
                ("proposer", Text, false),
                ("parent", Text, true),
                ("transaction_count", Int4, false),
            ],
            Self::UnfinalizedBlocks => vec![
                ("height", Int8, false),
                ("id", Text, false),
                ("time", TIME, false),
                ("proposer", Text, false),
                ("confirmations", Int8, false),
                ("transaction_ids", Jsonb, false),
            ],
            Self::Transactions => vec![
                ("height", Int8, false),
                ("transaction_index", Int4, false),
                ("id", Text, false),
                ("sender", Text, false),
                ("nonce", Int8, false),
                ("actions", Jsonb, false),
                ("fee_paid", Numeric(None), false),
                ("compute_used", Int8, false),
                ("error_code", Text, true),
            ],
            Self::Events => vec![
                ("height", Int8, false),
                ("transaction_index", Int4, false),
                ("event_index", Int4, false),
                ("transaction_id", Text, false),
                ("name", Text, false),
                ("attributes", Jsonb, false),
            ],
            Self::Accounts => vec![
                ("address", Text, false),
                ("balance", Numeric(None), false),
                ("nonce", Int8, false),
            ],
            Self::Validators => vec![
                ("address", Text, false),
                ("name", Text, false),
                ("public_key", Text, false),
                ("voting_power", Int8, false),
            ],
            Self::MissedBlocks => vec![
                ("validator", Text, false),
                ("total", Int8, false),
                ("consecutive", Int8, false),
            ],
            Self::Notarizations => vec![
                ("digest", Text, false),
                ("notarized_by", Text, false),
                ("height", Int8, false),
                ("time", TIME, false),
            ],
            Self::Registrations => vec![
                ("address", Text, false),
                ("name", Text, false),
                ("operator", Text, false),
                ("status", Text, false),
                ("stake", Numeric(None), false),
                ("commission_bps", Int4, false),
                ("unpaid_rewards", Numeric(None), false),
                ("jailed_until", TIME, true),
                ("slashed_bps", Int4, false),
            ],
            Self::Delegations => vec![
                ("delegator", Text, false),
                ("validator", Text, false),
                ("stake", Numeric(None), false),
                ("rewards", Numeric(None), false),
            ],
            Self::Unbondings => vec![
                ("delegator", Text, false),
                ("position", Int4, false),
                ("validator", Text, false),
                ("destination", Text, true),
                ("amount", Numeric(None), false),
                ("completion_height", Int8, false),
                ("completion_time", TIME, false),
            ],
            Self::Proposals => vec![
                ("id", Int8, false),
                ("title", Text, false),
                ("proposer", Text, false),
                ("content", Jsonb, false),
                ("status", Text, false),
                ("voting_end", TIME, false),
                ("deposit", Numeric(None), false),
                ("yes", Numeric(None), false),
                ("no", Numeric(None), false),
                ("abstain", Numeric(None), false),
                ("veto", Numeric(None), false),
                ("eligible", Numeric(None), false),
            ],
            Self::Votes => vec![
                ("proposal", Int8, false),
                ("voter", Text, false),
                ("vote", Text, false),
            ],
            Self::Parameters => vec![
                ("name", Text, false),
                ("value", Text, false),
                ("min", Text, true),
                ("max", Text, true),
            ],
            Self::Supply => vec![("name", Text, false), ("amount", Numeric(None), false)],
            Self::Peers => vec![
                ("public_key", Text, false),
                ("address", Text, false),
                ("is_outbound", Bool, false),
                ("connected_at", TIME, false),
                ("reputation", Int4, false),
                ("validator", Text, true),
                ("agent", Text, false),
            ],
            Self::Anchors => vec![
                ("record_count", Int8, false),
                ("root", Text, false),
                ("journal", Text, false),
                ("owner", Text, false),
                ("keeper", Text, false),
                ("height", Int8, false),
                ("time", TIME, false),
            ],
        }
    }

    /// Returns the definition.
    pub(super) fn definition(self) -> Table {
        let id = self.id();
        let mut table = Table::new(id, ObjectId::FIRST_EXTERNAL, name(self.name()));
        let columns = self.columns().into_iter();
        table.columns = columns
            .map(|(column, column_type, is_nullable)| Column {
                is_nullable,
                ..Column::new(name(column), column_type)
            })
            .collect();
        let key: Vec<_> = (0..)
            .map(ColumnPosition::new)
            .take(self.key_count())
            .collect();
        table.key = RowKey::Columns(key.clone());
        let constraint = |offset: u32, suffix: &str, kind| Constraint {
            id: ObjectId::new(id.get() + offset),
            name: name(&format!("{}_{suffix}", self.name())),
            kind,
            deferral: Deferral::NotDeferrable,
            is_validated: true,
        };
        let (columns, index) = (key, None);
        let primary = ConstraintKind::PrimaryKey { columns, index };
        table.constraints.push(constraint(1, "pkey", primary));
        if self == Self::Transactions {
            let (position, _) = table.find_column("id").expect("the table has the column");
            let index = ObjectId::new(id.get() + 2);
            table.indexes.push(Index {
                id: index,
                name: name("transactions_id_key"),
                number: 1,
                columns: vec![IndexColumn {
                    term: IndexTerm::Column(position),
                    order: ColumnOrder::ASCENDING,
                }],
                is_unique: true,
                has_distinct_nulls: true,
                included: Vec::new(),
                predicate: None,
            });
            let columns = vec![position];
            let unique = ConstraintKind::Unique { columns, index };
            table.constraints.push(constraint(3, "id_key", unique));
        }
        table
    }
}

fn name(text: &str) -> Name {
    Name::new(text).expect("the names of this module are short")
}

/// Returns the schema with all tables.
pub(super) fn schema() -> ExternalSchema {
    ExternalSchema {
        schema: SqlSchema {
            id: ObjectId::FIRST_EXTERNAL,
            name: name(SCHEMA),
        },
        tables: ALL.map(ChainTable::definition).to_vec(),
    }
}
