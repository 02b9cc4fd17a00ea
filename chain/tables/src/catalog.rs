//! Catalogue whose objects were checked, with the rules of its tables.
//!
//! Each change checks the whole catalogue again, so no dependency can be missed. The cost of that is bounded, and is
//! also the cost of loading it.

mod access;
mod check;
pub(crate) mod table;
mod transition;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_primitives::{Address, Compute, Hash};
use pyralog_types::{
    ColumnType, Datum, ElementType, EnumType, Name, ObjectId, SqlError, SqlState, Timestamp,
};

pub(crate) use self::access::Actor;
use self::table::TableRules;
use crate::error::{exceeds, invalid};
use crate::expression::{Input, Scope, Usage};
use crate::form::{Change, Column, Expression, Object, ObjectKey, Part, Scalar, Type, privilege};
use crate::meter::{DECODED_BYTE_COST, Meter, OBJECT_COST};
use crate::private::{Purpose, derive};
use crate::state::{
    DEFINITIONS, DatabaseReader, Metadata, decode, encode, prefix_range, system_key,
};
use crate::value;

/// Name of the role of the owners.
pub const OWNERS: &str = "owners";
const OWNERS_ID: ObjectId = ObjectId::FIRST_USER;
/// Maximum cost of checking a catalogue. Too low: large schemas do not fit. Too high: a definition does not fit a block,
/// and catalogues take much memory.
const COST_MAX: usize = 12_000_000;

/// Objects by their keys.
pub type Objects = BTreeMap<ObjectKey, Object>;

/// Valid catalogue of a shared database.
#[derive(Debug)]
pub struct CompiledCatalog {
    objects: Objects,
    next_id: ObjectId,
    hash: Hash,
    enums: BTreeMap<ObjectId, Arc<EnumType>>,
    /// Roles of the accounts that may send commands.
    members: BTreeMap<Address, ObjectId>,
    pub(crate) owners: BTreeSet<Address>,
    pub(crate) tables: BTreeMap<ObjectId, TableRules>,
    /// Cost of checking it.
    pub(crate) cost: usize,
}

impl CompiledCatalog {
    fn new(objects: Objects, next_id: ObjectId, meter: &Meter) -> Result<Self, SqlError> {
        let checked = meter.with_limit(COST_MAX, |meter| {
            let encoded = encode(&(&objects, next_id));
            meter.charge(OBJECT_COST * objects.len() + DECODED_BYTE_COST * encoded.len())?;
            let mut catalog = Self {
                objects,
                next_id,
                hash: Hash::new(derive(Purpose::Catalog, &encoded)),
                enums: BTreeMap::new(),
                members: BTreeMap::new(),
                owners: BTreeSet::new(),
                tables: BTreeMap::new(),
                cost: 0,
            };
            catalog.check_objects()?;
            catalog.enums = catalog.check_enums()?;
            catalog.tables = catalog.check_tables(meter)?;
            catalog.members = catalog.find_members();
            catalog.owners = catalog.accounts_in(OWNERS_ID).collect();
            catalog.cost = meter.used();
            Ok(catalog)
        })?;
        checked.ok_or_else(|| exceeds("the compute for loading the definitions", COST_MAX))
    }

    /// Returns the catalogue of a new database: the schema `public`, and the creator in the role `owners`.
    pub fn initial(creator: Address) -> Self {
        let role = |name: &str, can_login| Object::Role {
            name: Name::new(name).expect("it is short"),
            can_login,
        };
        let (user, public) = (OWNERS_ID.next(), ObjectId::PUBLIC_SCHEMA);
        let objects = [
            (
                public,
                Part::Whole,
                Object::Schema {
                    name: Name::public(),
                    owner: ObjectId::SUPERUSER,
                },
            ),
            (public, Part::Grant(None), Object::Grant(privilege::USAGE)),
            (OWNERS_ID, Part::Whole, role(OWNERS, false)),
            (user, Part::Whole, role(&creator.to_string(), true)),
            (user, Part::MemberOf(OWNERS_ID), Object::Membership),
        ];
        let objects = objects.map(|(id, part, object)| (ObjectKey::new(id, part), object));
        Self::new(objects.into(), user.next(), &Meter::unlimited())
            .expect("these objects are valid")
    }

    /// Reads the catalogue from the state.
    pub fn load(reader: &dyn DatabaseReader, metadata: &Metadata) -> Result<Self, SqlError> {
        let (prefix, mut objects) = (system_key(DEFINITIONS, &[]), Vec::new());
        reader.scan(&prefix_range(&prefix), &mut |key, value| {
            objects.push(decode(&key[prefix.len()..]).and_then(|key| Ok((key, decode(value)?))));
            ControlFlow::Continue(())
        })?;
        Self::new(
            objects.into_iter().collect::<Result<_, _>>()?,
            metadata.next_id,
            &Meter::unlimited(),
        )
    }

    /// Returns the encoding, for a client that wants to read a command before it signs.
    pub fn encode(&self) -> Vec<u8> {
        encode(&(&self.objects, self.next_id))
    }

    /// Decodes and checks a catalogue from a source that is not trusted.
    pub fn decode(encoded: &[u8]) -> Result<Self, SqlError> {
        crate::error::check_limit(
            "the length of the definitions",
            encoded.len(),
            COST_MAX / DECODED_BYTE_COST,
        )?;
        let (objects, next_id) = borsh::from_slice(encoded).map_err(invalid)?;
        Self::new(objects, next_id, &Meter::unlimited())
    }

    /// Returns the catalogue after changes. Checks neither privileges nor rows.
    pub fn apply(&self, changes: &[Change]) -> Result<Self, SqlError> {
        self.apply_metered(changes, &Meter::unlimited())
    }

    /// Returns the hash of the encoding.
    pub const fn hash(&self) -> Hash {
        self.hash
    }

    /// Returns the lowest id that no object has ever had.
    pub const fn next_id(&self) -> ObjectId {
        self.next_id
    }

    /// Returns all objects and their parts.
    pub const fn objects(&self) -> &Objects {
        &self.objects
    }

    /// Returns an object.
    pub fn object(&self, id: ObjectId) -> Option<&Object> {
        self.objects.get(&ObjectKey::new(id, Part::Whole))
    }

    /// Iterates over the columns of a table, dropped ones included.
    pub fn columns(&self, table: ObjectId) -> impl Iterator<Item = (&ObjectKey, &Object)> {
        self.objects.range(
            ObjectKey::new(table, Part::Column(0))..=ObjectKey::new(table, Part::Column(u16::MAX)),
        )
    }

    /// Returns a column, unless it was dropped.
    pub fn column(&self, table: ObjectId, position: u16) -> Result<&Column, SqlError> {
        match self
            .objects
            .get(&ObjectKey::new(table, Part::Column(position)))
        {
            Some(Object::Column(column)) => Ok(column),
            _ => Err(invalid(format!("table {table} has no column {position}"))),
        }
    }

    /// Returns a column whose values validators can read.
    pub(crate) fn public_column(
        &self,
        table: ObjectId,
        position: u16,
    ) -> Result<&Column, SqlError> {
        let column = self.column(table, position)?;
        if column.readers.is_some() {
            let message = format!(
                "private column \"{}\" cannot have a default, or be part of an index or constraint",
                column.name
            );
            let detail = "Other members cannot read its values, so they cannot check them.";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
        Ok(column)
    }

    /// Returns the columns of the keys of a table's rows; none if the keys are hidden.
    pub fn key_columns(&self, table: ObjectId) -> &[u16] {
        self.tables.get(&table).map_or(&[], |rules| &rules.key)
    }

    /// Resolves a type.
    pub fn column_type(&self, value_type: Type) -> Result<ColumnType, SqlError> {
        let scalar = match value_type.scalar {
            Scalar::Enum(id) => self.enums.get(&id).cloned().map(ColumnType::Enum),
            built_in => built_in.to_column_type(),
        };
        let resolved = if value_type.is_array {
            scalar.and_then(ElementType::new).map(ColumnType::Array)
        } else {
            scalar
        };
        resolved.ok_or_else(|| invalid("a type must exist"))
    }

    /// Decodes a cell; `None` is NULL.
    pub fn decode_cell(&self, value_type: Type, cell: Option<&[u8]>) -> Result<Datum, SqlError> {
        let column_type = self.column_type(value_type)?;
        cell.map_or(Ok(Datum::Null), |cell| {
            value::decode(&column_type, cell, &Meter::unlimited())
        })
    }

    /// Returns the type of an expression that an index of a table could have.
    pub fn expression_type(
        &self,
        table: ObjectId,
        expression: &Expression,
    ) -> Result<Type, SqlError> {
        let scope = Scope {
            catalog: self,
            table,
            meter: &Meter::unlimited(),
        };
        Ok(scope.check(expression, Usage::Index)?.result_type)
    }

    /// Checks such an expression, and evaluates it for the encoded values of a row. Returns the compute of both, too.
    pub fn evaluate(
        &self,
        table: ObjectId,
        expression: &Expression,
        values: &[u8],
        compute_max: Compute,
    ) -> (Compute, Result<Datum, SqlError>) {
        let meter = &Meter::new(compute_max);
        let result = Scope {
            catalog: self,
            table,
            meter,
        }
        .check(expression, Usage::Index)
        .and_then(|program| {
            let row = &self.table(table)?.decode_row(values, meter)?;
            program.evaluate(Input {
                row,
                now: Timestamp::INFINITY,
                meter,
            })
        });
        (meter.compute(), result)
    }

    pub(crate) fn table(&self, id: ObjectId) -> Result<&TableRules, SqlError> {
        self.tables
            .get(&id)
            .ok_or_else(|| invalid(format!("table {id} does not exist")))
    }
}
