//! Checks of names, references between objects, and objects other than tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_types::{EnumLabel, EnumType, Name, ObjectId, SqlError, SqlState, Text};

use super::{CompiledCatalog, OWNERS, OWNERS_ID};
use crate::error::{check_limit, ensure, invalid, unsupported};
use crate::form::privilege::{
    CREATE, DELETE, INSERT, REFERENCES, SELECT, TRIGGER, TRUNCATE, UPDATE, USAGE,
};
use crate::form::{Constraint, Header, Object, ObjectKey, Part, Rule, Scalar, Sequence};

/// Maximum number of roles. Too low: large consortia do not fit. Too high: readers take long to find privileges.
const ROLE_COUNT_MAX: usize = 256;
/// Maximum number of labels of an enum type. Too low: country codes do not fit. Too high: decoding a label takes long.
const LABEL_COUNT_MAX: usize = 256;
/// Maximum number of columns, as in PostgreSQL.
pub(super) const COLUMN_COUNT_MAX: usize = 1_600;
/// Maximum length of the search path of a view. Too low: unusual sessions cannot create views. Too high: readers take
/// long to find a name.
const SEARCH_PATH_LENGTH_MAX: usize = 32;
const SYSTEM_COLUMNS: [&str; 4] = ["_key", "_signer", "_version", "tableoid"];

/// Set of objects whose names must differ.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Namespace {
    Roles,
    Schemas,
    Relations(ObjectId),
    Types(ObjectId),
    Columns(ObjectId),
    Constraints(ObjectId),
}

impl CompiledCatalog {
    pub(super) fn check_objects(&self) -> Result<(), SqlError> {
        let mut names = BTreeSet::new();
        for (key, object) in &self.objects {
            self.check_object(*key, object)?;
            let Some(name) = object.name() else { continue };
            for namespace in self.namespaces(key.id, object)? {
                check_name(name, namespace)?;
                if !names.insert((namespace, name)) {
                    return Err(invalid(format!("the name \"{name}\" is taken")));
                }
            }
        }
        let role_count = names
            .iter()
            .filter(|(namespace, _)| *namespace == Namespace::Roles)
            .count();
        check_limit("the number of roles", role_count, ROLE_COUNT_MAX)?;
        if !matches!(self.object(OWNERS_ID), Some(Object::Role { name, .. }) if **name == *OWNERS) {
            return Err(SqlError::new(
                SqlState::DEPENDENT_OBJECTS,
                format!("a shared database needs the role \"{OWNERS}\""),
            ));
        }
        Ok(())
    }

    fn check_object(&self, key: ObjectKey, object: &Object) -> Result<(), SqlError> {
        let whole = self.object(key.id);
        if let Some(owner) = object.owner().filter(|owner| *owner != ObjectId::SUPERUSER) {
            self.check_role(owner)?;
        }
        if let Some(header) = object.header() {
            ensure(
                matches!(self.object(header.schema), Some(Object::Schema { .. })),
                "a schema must exist",
            )?;
        }
        match (key.part, object) {
            (Part::Whole, Object::Sequence(header, sequence)) => {
                self.check_sequence(header, sequence)
            }
            (Part::Whole, Object::View(_, view)) => {
                check_limit(
                    "the number of columns",
                    view.columns.len(),
                    COLUMN_COUNT_MAX,
                )?;
                check_limit(
                    "the length of a search path",
                    view.search_path.len(),
                    SEARCH_PATH_LENGTH_MAX,
                )?;
                view.columns
                    .iter()
                    .chain(&view.search_path)
                    .try_for_each(check_characters)?;
                ensure(!view.query.contains('\0'), "a query must be text")
            }
            (
                Part::Whole,
                Object::Role { .. }
                | Object::Schema { .. }
                | Object::Enum(..)
                | Object::Table(_)
                | Object::Index(_)
                | Object::Constraint(_),
            ) => Ok(()),
            (Part::Column(_), Object::Column(_) | Object::DroppedColumn) => {
                self.table_header(key.id).map(drop)
            }
            (Part::MemberOf(group), Object::Membership) => {
                self.check_role(key.id).and(self.check_role(group))
            }
            (Part::Grant(grantee), Object::Grant(bits)) => {
                let valid = match whole {
                    Some(Object::Table(_) | Object::View(..)) => {
                        INSERT | SELECT | UPDATE | DELETE | TRUNCATE | REFERENCES | TRIGGER
                    }
                    Some(Object::Sequence(..)) => SELECT | UPDATE | USAGE,
                    Some(Object::Schema { .. }) => USAGE | CREATE,
                    None if key.id == ObjectId::DATABASE => CREATE,
                    _ => 0,
                };
                ensure(
                    *bits != 0 && bits & !valid == 0,
                    "privileges must fit their object",
                )?;
                ensure(
                    grantee != Some(self.owner_of(key.id)),
                    "an owner has all privileges",
                )?;
                grantee.map_or(Ok(()), |grantee| self.check_role(grantee))
            }
            (Part::Comment(column), Object::Comment(text)) => {
                let has_subject = match (column, whole) {
                    (None, _) => whole.is_some() || key.id == ObjectId::DATABASE,
                    (Some(position), Some(Object::View(_, view))) => {
                        usize::from(position) < view.columns.len()
                    }
                    (Some(position), _) => self.column(key.id, position).is_ok(),
                };
                ensure(
                    has_subject && !text.contains('\0'),
                    "a comment must be text about an object",
                )
            }
            _ => Err(invalid("an object must fit its key")),
        }
    }

    pub(super) fn check_role(&self, id: ObjectId) -> Result<(), SqlError> {
        match self.object(id) {
            Some(Object::Role { .. }) => Ok(()),
            _ if id < ObjectId::FIRST_USER => Err(unsupported("this use of a predefined role")),
            _ => Err(SqlError::new(
                SqlState::DEPENDENT_OBJECTS,
                format!("role {id} is missing, but an object or private column depends on it"),
            )),
        }
    }

    fn table_header(&self, id: ObjectId) -> Result<&Header, SqlError> {
        match self.object(id) {
            Some(Object::Table(header)) => Ok(header),
            _ => Err(invalid("a table must exist")),
        }
    }

    fn namespaces(&self, id: ObjectId, object: &Object) -> Result<Vec<Namespace>, SqlError> {
        Ok(match object {
            Object::Role { .. } => vec![Namespace::Roles],
            Object::Schema { .. } => vec![Namespace::Schemas],
            Object::Enum(header, _) => vec![Namespace::Types(header.schema)],
            Object::Sequence(header, _) => vec![Namespace::Relations(header.schema)],
            Object::Table(header) | Object::View(header, _) => vec![
                Namespace::Relations(header.schema),
                Namespace::Types(header.schema),
            ],
            Object::Index(index) => {
                vec![Namespace::Relations(self.table_header(index.table)?.schema)]
            }
            Object::Constraint(Constraint { table, rule, .. }) => {
                let relations = Namespace::Relations(self.table_header(*table)?.schema);
                matches!(rule, Rule::RowKey(_))
                    .then_some(relations)
                    .into_iter()
                    .chain([Namespace::Constraints(*table)])
                    .collect()
            }
            _ => vec![Namespace::Columns(id)],
        })
    }

    fn check_sequence(&self, header: &Header, sequence: &Sequence) -> Result<(), SqlError> {
        let highest = match sequence.value_type {
            Scalar::Int2 => i16::MAX.into(),
            Scalar::Int4 => i32::MAX.into(),
            Scalar::Int8 => i64::MAX,
            _ => return Err(invalid("a sequence must have an integer type")),
        };
        let Sequence {
            min, max, start, ..
        } = *sequence;
        let is_ordered = [!highest, min, start, max, highest].is_sorted() && min < max;
        ensure(
            is_ordered && sequence.increment != 0 && sequence.cache > 0,
            "the options of a sequence must be in range",
        )?;
        if let Some((table, position)) = sequence.column {
            self.column(table, position)?;
            ensure(
                self.owner_of(table) == header.owner,
                "a sequence must have the owner of its table",
            )?;
        }
        Ok(())
    }

    pub(super) fn check_enums(&self) -> Result<BTreeMap<ObjectId, Arc<EnumType>>, SqlError> {
        let mut enums = BTreeMap::new();
        for (key, object) in &self.objects {
            let Object::Enum(header, labels) = object else {
                continue;
            };
            check_limit("the number of labels", labels.len(), LABEL_COUNT_MAX)?;
            let labels = labels.iter().map(|(text, position)| {
                Text::new(&**text).map(|text| EnumLabel::new(text, *position))
            });
            let labels = labels.collect::<Result<Vec<_>, _>>().map_err(invalid)?;
            let checked =
                EnumType::from_labels(header.name.as_text().clone(), labels).map_err(invalid)?;
            enums.insert(key.id, Arc::new(checked.with_id(key.id.get())));
        }
        Ok(enums)
    }
}

fn check_name(name: &Name, namespace: Namespace) -> Result<(), SqlError> {
    let is_reserved = match namespace {
        Namespace::Roles => {
            name.starts_with("pg_") || ["postgres", "public", "none"].contains(&&**name)
        }
        // Proofs show `schema.table`, which must be unambiguous.
        Namespace::Schemas if name.contains('.') => {
            return Err(unsupported("a dot in the name of a schema"));
        }
        Namespace::Schemas => name.starts_with("pg_") || **name == *"information_schema",
        Namespace::Columns(_) if SYSTEM_COLUMNS.contains(&&**name) => {
            let message = format!("column name \"{name}\" conflicts with a system column name");
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        Namespace::Columns(_) => name.starts_with(Object::DROPPED_PREFIX),
        _ => false,
    };
    if is_reserved {
        return Err(SqlError::new(
            SqlState::RESERVED_NAME,
            format!("the name \"{name}\" is reserved"),
        ));
    }
    check_characters(name)
}

fn check_characters(name: &Name) -> Result<(), SqlError> {
    if name.contains(crate::form::is_invisible) {
        return Err(unsupported("a control character in a name"));
    }
    Ok(())
}
