//! Catalogue of the SQL engine from the compiled one.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_tables::form::{self, Node, Object, Part, Rule, Scalar, Source};
use pyralog_tables::{CompiledCatalog, DatabaseReader, Metadata};
use pyralog_types::{ColumnOrder, ColumnType, SqlError};

use super::print::{literal, print_expression};
use crate::catalog::{
    Access, Catalog, Column, ColumnPosition, Constraint, ConstraintKind, ForeignKey, Generation,
    Grant, Index, IndexColumn, IndexTerm, Membership, Name, ObjectId, Privileges, Rights, Role,
    RoleAttribute, RowKey, SearchPath, Sequence, SqlSchema, Table, UserType, View, ViewOptions,
};

const CHECKED: &str = "the compiled catalogue was checked";

/// Reads the catalogue.
pub fn load_shared_catalog(
    reader: &dyn DatabaseReader,
    metadata: &Metadata,
) -> Result<Catalog, SqlError> {
    let compiled = CompiledCatalog::load(reader, metadata)?;
    let mut catalog = Catalog::new();
    catalog.remove_schema(ObjectId::PUBLIC_SCHEMA);
    for table in load_tables(&compiled)?.into_values() {
        catalog.put_relation(table.into())?;
    }
    // The parts of an object follow it.
    for (key, object) in compiled.objects() {
        match (key.part, object) {
            (Part::Whole, _) => load_object(key.id, object, &compiled, &mut catalog)?,
            (
                Part::Column(position),
                Object::Column(form::Column {
                    readers: Some(role),
                    ..
                }),
            ) => catalog.set_readers(key.id, ColumnPosition::new(position), *role),
            (Part::MemberOf(group), _) => {
                let mut role = Role::clone(catalog.role(key.id).expect(CHECKED));
                role.memberships.insert(
                    group,
                    Membership {
                        grantor: ObjectId::SUPERUSER,
                        is_admin: false,
                    },
                );
                catalog.put_role(role);
            }
            (Part::Grant(grantee), Object::Grant(bits)) => {
                let (owner, mut grants) = (catalog.access(key.id).owner, catalog.grants(key.id));
                let rights = Rights {
                    privileges: Privileges::from_bits(*bits),
                    grantable: Privileges::NONE,
                };
                match grants.iter_mut().find(|grant| grant.grantee == grantee) {
                    Some(default) => default.rights = default.rights.with(rights),
                    None => grants.push(Grant {
                        grantee,
                        grantor: owner,
                        rights,
                    }),
                }
                catalog.set_access(
                    key.id,
                    Some(Access {
                        owner,
                        grants: Some(grants),
                    }),
                );
            }
            (Part::Comment(column), Object::Comment(text)) => {
                catalog.set_comment(key.id, column.map(ColumnPosition::new), Some(text));
            }
            _ => {}
        }
    }
    catalog.set_next_id(compiled.next_id());
    catalog.version = metadata.catalog_version;
    catalog.compiled = Some(Arc::new(compiled));
    Ok(catalog)
}

fn load_object(
    id: ObjectId,
    object: &Object,
    compiled: &CompiledCatalog,
    catalog: &mut Catalog,
) -> Result<(), SqlError> {
    if let Some(owner) = object.owner().filter(|owner| *owner != ObjectId::SUPERUSER) {
        catalog.set_access(id, Some(Access::of(owner)));
    }
    match object {
        Object::Role { name, can_login } => {
            let mut role = Role::new(id, name.clone());
            role.attributes.set(RoleAttribute::Login, *can_login);
            catalog.put_role(role);
        }
        Object::Schema { name, .. } => catalog.put_schema(SqlSchema {
            id,
            name: name.clone(),
        })?,
        Object::Enum(header, _) => {
            let ColumnType::Enum(definition) = compiled.column_type(Scalar::Enum(id).into())?
            else {
                unreachable!("{CHECKED}")
            };
            catalog.put_type(UserType {
                id,
                array_id: id.next(),
                schema: header.schema,
                name: header.name.clone(),
                definition,
            })?;
        }
        Object::Sequence(header, sequence) => {
            let form::Sequence {
                value_type,
                start,
                increment,
                min,
                max,
                cache,
                is_cyclic,
                column,
            } = *sequence;
            let sequence = Sequence {
                id,
                schema: header.schema,
                name: header.name.clone(),
                data_type: compiled.column_type(value_type.into())?,
                start,
                increment,
                min,
                max,
                cache,
                is_cyclic,
                owner: column.map(|(table, position)| (table, ColumnPosition::new(position))),
            };
            catalog.put_relation(sequence.into())?;
        }
        Object::View(header, view) => {
            let view = View {
                id,
                schema: header.schema,
                name: header.name.clone(),
                columns: view.columns.clone(),
                query: view.query.clone(),
                search_path: SearchPath::new(view.search_path.clone()),
                options: ViewOptions::new(view.is_barrier, view.is_invoker),
            };
            catalog.put_relation(view.into())?;
        }
        _ => {}
    }
    Ok(())
}

fn positions(columns: &[u16]) -> Vec<ColumnPosition> {
    columns.iter().copied().map(ColumnPosition::new).collect()
}

fn load_tables(compiled: &CompiledCatalog) -> Result<BTreeMap<ObjectId, Table>, SqlError> {
    let mut tables = BTreeMap::new();
    for (key, object) in compiled.objects() {
        let Object::Table(header) = object else {
            continue;
        };
        let mut table = Table::new(key.id, header.schema, header.name.clone());
        for ((_, column), position) in compiled.columns(key.id).zip(0..) {
            table.columns.push(match column {
                Object::Column(column) => load_column(column, key.id, compiled)?,
                _ => Column {
                    is_dropped: true,
                    ..Column::new(
                        Name::new(&Object::dropped_name(position)).expect("it is short"),
                        ColumnType::Text,
                    )
                },
            });
        }
        if let columns @ [_, ..] = compiled.key_columns(key.id) {
            table.key = RowKey::Columns(positions(columns));
        }
        tables.insert(key.id, table);
    }
    for (key, object) in compiled.objects() {
        match (
            object,
            object.table().and_then(|table| tables.get_mut(&table)),
        ) {
            (Object::Index(index), Some(table)) => {
                table.indexes.push(load_index(key.id, index, compiled)?);
            }
            (Object::Constraint(constraint), Some(table)) => table
                .constraints
                .push(load_constraint(key.id, constraint, compiled)?),
            _ => {}
        }
    }
    Ok(tables)
}

fn load_column(
    column: &form::Column,
    table: ObjectId,
    compiled: &CompiledCatalog,
) -> Result<Column, SqlError> {
    let mut loaded = Column::new(
        column.name.clone(),
        compiled.column_type(column.value_type)?,
    );
    loaded.is_nullable = column.is_nullable;
    loaded.missing = compiled.decode_cell(column.value_type, column.missing.as_deref())?;
    match &column.source {
        None => {}
        Some(Source::Default(value)) => {
            loaded.default = Some(match &value.0[..] {
                // As in a local database, a label takes its type from the column.
                [Node::Constant(label_type, cell)]
                    if matches!(label_type.scalar, Scalar::Enum(_)) =>
                {
                    literal(&compiled.decode_cell(*label_type, cell.as_deref())?)
                }
                // Clients recognize a serial column by a default without a cast.
                [
                    next @ Node::NextValue(_),
                    Node::Cast(Scalar::Int2 | Scalar::Int4),
                ] => print_expression(&form::Expression(vec![next.clone()]), table, compiled)?,
                _ => print_expression(value, table, compiled)?,
            });
        }
        Some(Source::Generated(value)) => {
            loaded.generation = Some(Generation::Stored(print_expression(
                value, table, compiled,
            )?));
        }
        Some(Source::Identity {
            sequence,
            is_always,
        }) => {
            loaded.generation = Some(Generation::Identity {
                sequence: *sequence,
                is_always: *is_always,
            });
        }
    }
    Ok(loaded)
}

fn load_index(
    id: ObjectId,
    index: &form::Index,
    compiled: &CompiledCatalog,
) -> Result<Index, SqlError> {
    let print = |expression| print_expression(expression, index.table, compiled);
    let columns = index.terms.iter().map(|term| {
        Ok(IndexColumn {
            term: match term.value.as_column() {
                Some(position) => IndexTerm::Column(ColumnPosition::new(position)),
                None => IndexTerm::Expression(
                    print(&term.value)?,
                    compiled.column_type(compiled.expression_type(index.table, &term.value)?)?,
                ),
            },
            order: ColumnOrder {
                is_descending: term.is_descending,
                has_nulls_first: term.has_nulls_first,
            },
        })
    });
    Ok(Index {
        id,
        name: index.name.clone(),
        number: id.get(),
        columns: columns.collect::<Result<_, SqlError>>()?,
        included: positions(&index.included),
        is_unique: index.is_unique,
        has_distinct_nulls: index.has_distinct_nulls,
        predicate: index.predicate.as_ref().map(print).transpose()?,
    })
}

fn load_constraint(
    id: ObjectId,
    constraint: &form::Constraint,
    compiled: &CompiledCatalog,
) -> Result<Constraint, SqlError> {
    let key_columns = |index| match compiled.object(index) {
        Some(Object::Index(index)) => positions(&index.key_columns().expect(CHECKED)),
        _ => unreachable!("{CHECKED}"),
    };
    let kind = match &constraint.rule {
        Rule::RowKey(columns) => ConstraintKind::PrimaryKey {
            columns: positions(columns),
            index: None,
        },
        Rule::PrimaryKey(index) => ConstraintKind::PrimaryKey {
            columns: key_columns(*index),
            index: Some(*index),
        },
        Rule::Unique(index) => ConstraintKind::Unique {
            columns: key_columns(*index),
            index: *index,
        },
        Rule::Check(condition) => {
            ConstraintKind::Check(print_expression(condition, constraint.table, compiled)?)
        }
        Rule::ForeignKey(key) => ConstraintKind::ForeignKey(ForeignKey {
            columns: positions(&key.columns),
            referenced_table: key.parent,
            referenced_columns: positions(&key.parent_columns),
            on_delete: key.on_delete,
            on_update: key.on_update,
            is_full_match: key.is_full_match,
        }),
    };
    Ok(Constraint {
        id,
        name: constraint.name.clone(),
        kind,
        deferral: constraint.deferral,
        is_validated: constraint.is_validated,
    })
}
