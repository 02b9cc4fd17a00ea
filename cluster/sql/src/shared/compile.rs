//! Compiler of definitions: from the catalogues before and after a statement to changes of objects.

mod expression;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_tables::form::{self, Change, Header, Object, ObjectKey, Part, Scalar};
use pyralog_tables::{CompiledCatalog, Objects, unsupported};
use pyralog_types::{ColumnType, SqlError, SqlState};

pub use self::expression::compile_expression;
pub(super) use self::expression::to_cell;
use self::table::compile_parts;
use crate::catalog::{
    Catalog, ColumnPosition, Name, ObjectId, Relation, Role, RoleAttribute, Sequence,
};
use crate::query::prepare_view;
use crate::session::Environment;
use crate::statement::StatementResult;
use crate::write::WriteSet;

/// Runs a definition. Compiles and logs it, unless it has changed only temporary objects.
pub(crate) fn define(
    compiled: &CompiledCatalog,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
    run: impl FnOnce(&mut WriteSet) -> Result<StatementResult, SqlError>,
) -> Result<StatementResult, SqlError> {
    let (earlier_rows, start) = (writes.rows_since_definition(), writes.savepoint());
    writes.hidden_key_count = Some(0);
    let result = run(writes);
    writes.hidden_key_count = None;
    let result = result?;
    let Some(after) = writes.catalog().filter(|_| writes.has_changed_since(start)) else {
        return Ok(result);
    };
    let mut after = Catalog::clone(after);
    let changes = compile_changes(
        compiled,
        environment,
        &Environment {
            catalog: &after,
            ..*environment
        },
    )?;
    after.compiled = Some(Arc::new(compiled.apply(&changes)?));
    writes.log_definition(
        earlier_rows,
        environment.catalog.clone(),
        changes,
        start,
        after,
    );
    Ok(result)
}

fn is_on_chain(id: ObjectId) -> bool {
    !id.is_temporary() && !id.is_external()
}

fn compile_changes(
    compiled: &CompiledCatalog,
    before: &Environment<'_>,
    after: &Environment<'_>,
) -> Result<Vec<Change>, SqlError> {
    let (stored, mut objects) = (compiled.objects(), compile_objects(after.catalog)?);
    let mut unchanged_tables = BTreeSet::new();
    for relation in after
        .catalog
        .relations()
        .filter(|relation| is_on_chain(relation.id()))
    {
        match (before.catalog.relation(relation.id()), relation) {
            (Some(Relation::Table(old)), Relation::Table(new)) if old == new => {
                unchanged_tables.insert(new.id);
            }
            (_, Relation::Table(new)) => {
                // Another compiler may have produced the stored form, so only differences between our own results count.
                let old = before
                    .catalog
                    .table(new.id)
                    .and_then(|old| compile_parts(old, before).ok())
                    .unwrap_or_default();
                for (key, part) in compile_parts(new, after)? {
                    let kept = stored.get(&key).filter(|_| old.get(&key) == Some(&part));
                    objects.insert(key, kept.cloned().unwrap_or(part));
                }
            }
            (Some(Relation::View(old)), Relation::View(new)) if old == new => {}
            (old, Relation::View(new)) => {
                // A view that was broken before must not block a rename.
                let was_valid = || !matches!(old, Some(Relation::View(old)) if prepare_view(old, before).is_err());
                if let Err(error) = prepare_view(new, after)
                    && error.state() == SqlState::FEATURE_NOT_SUPPORTED
                    && was_valid()
                {
                    return Err(error);
                }
            }
            (_, Relation::Sequence(_)) => {}
        }
    }
    for (key, object) in stored {
        let table = object
            .table()
            .or(matches!(key.part, Part::Column(_)).then_some(key.id));
        if table.is_some_and(|table| unchanged_tables.contains(&table)) {
            objects.insert(*key, object.clone());
        }
    }
    for (id, column, text) in after
        .catalog
        .comments()
        .filter(|(id, ..)| !id.is_temporary())
    {
        if column == Some(ColumnPosition::KEY_INDEX_COMMENT) {
            return Err(unsupported("a comment on the index of a primary key")
                .with_hint("Use COMMENT ON CONSTRAINT."));
        }
        // A dropped role leaves its comment behind.
        if compiled.object(id).is_none() || objects.contains_key(&ObjectKey::new(id, Part::Whole)) {
            objects.insert(
                ObjectKey::new(id, Part::Comment(column.map(ColumnPosition::get))),
                Object::Comment(text.to_owned()),
            );
        }
    }
    let keys: BTreeSet<_> = stored.keys().chain(objects.keys()).collect();
    let changed = keys
        .into_iter()
        .filter(|key| stored.get(key) != objects.get(key));
    Ok(changed
        .map(|key| Change {
            key: *key,
            object: objects.get(key).cloned(),
        })
        .collect())
}

/// Compiles all objects, without comments and the parts of tables.
fn compile_objects(catalog: &Catalog) -> Result<Objects, SqlError> {
    let header = |id, schema, name: &Name| Header {
        schema,
        name: name.clone(),
        owner: catalog.access(id).owner,
    };
    let schemas = catalog.schemas().map(|schema| {
        (
            schema.id,
            Object::Schema {
                name: schema.name.clone(),
                owner: catalog.access(schema.id).owner,
            },
        )
    });
    let types = catalog.types().map(|found| {
        let labels = found
            .definition
            .labels()
            .iter()
            .map(|label| (label.text().to_owned(), label.position()));
        (
            found.id,
            Object::Enum(
                header(found.id, found.schema, &found.name),
                labels.collect(),
            ),
        )
    });
    let relations = catalog.relations().map(|relation| {
        let header = header(relation.id(), relation.schema(), relation.name());
        let object = match relation {
            Relation::Table(_) => Object::Table(header),
            Relation::Sequence(sequence) => Object::Sequence(header, compile_sequence(sequence)),
            Relation::View(view) => Object::View(
                header,
                form::View {
                    columns: view.columns.clone(),
                    query: view.query.clone(),
                    search_path: view.search_path.schemas().to_vec(),
                    is_barrier: view.options.is_barrier(),
                    is_invoker: view.options.is_invoker(),
                },
            ),
        };
        (relation.id(), object)
    });
    let mut objects = Objects::new();
    for (id, object) in schemas
        .chain(types)
        .chain(relations)
        .filter(|(id, _)| is_on_chain(*id))
    {
        objects.insert(ObjectKey::new(id, Part::Whole), object);
        compile_grants(id, catalog, &mut objects)?;
    }
    if catalog.access(ObjectId::DATABASE).owner != ObjectId::SUPERUSER {
        return Err(unsupported("ALTER DATABASE … OWNER"));
    }
    compile_grants(ObjectId::DATABASE, catalog, &mut objects)?;
    let predefined = Catalog::new();
    for role in catalog
        .roles()
        .filter(|role| predefined.role(role.id) != Some(role))
    {
        compile_role(role, &mut objects)?;
    }
    Ok(objects)
}

/// Compiles the options of a sequence.
pub fn compile_sequence(sequence: &Sequence) -> form::Sequence {
    form::Sequence {
        value_type: match sequence.data_type {
            ColumnType::Int2 => Scalar::Int2,
            ColumnType::Int4 => Scalar::Int4,
            _ => Scalar::Int8,
        },
        start: sequence.start,
        increment: sequence.increment,
        min: sequence.min,
        max: sequence.max,
        cache: sequence.cache,
        is_cyclic: sequence.is_cyclic,
        column: sequence.owner.map(|(table, column)| (table, column.get())),
    }
}

/// Compiles the privileges beyond those of a new object.
fn compile_grants(id: ObjectId, catalog: &Catalog, objects: &mut Objects) -> Result<(), SqlError> {
    let mut grants = BTreeMap::<_, u16>::new();
    for grant in catalog.grants(id) {
        if !grant.rights.grantable.is_empty() {
            return Err(unsupported("WITH GRANT OPTION"));
        }
        *grants.entry(grant.grantee).or_default() |= grant.rights.privileges.to_bits();
    }
    let defaults = catalog
        .object_class(id)
        .map(|class| class.default_grants(catalog.access(id).owner));
    let (mut public_bits, defaults) = (0, defaults.unwrap_or_default());
    for default in defaults {
        let (bits, granted) = (
            default.rights.privileges.to_bits(),
            grants.entry(default.grantee).or_default(),
        );
        if *granted & bits != bits {
            return Err(unsupported("revoking a privilege that each new object has"));
        }
        *granted &= !bits;
        public_bits |= if default.grantee.is_none() { bits } else { 0 };
    }
    // Everybody has the default privileges of `PUBLIC` for good.
    for (grantee, bits) in grants
        .into_iter()
        .filter(|(_, bits)| bits & !public_bits != 0)
    {
        objects.insert(
            ObjectKey::new(id, Part::Grant(grantee)),
            Object::Grant(bits & !public_bits),
        );
    }
    Ok(())
}

fn compile_role(role: &Role, objects: &mut Objects) -> Result<(), SqlError> {
    if role.password.is_some() {
        return Err(
            unsupported("PASSWORD").with_hint("Members sign with the keys of their accounts.")
        );
    }
    let options = [
        (
            role.id < ObjectId::FIRST_USER,
            "a change of a predefined role",
        ),
        (role.has(RoleAttribute::Superuser), "SUPERUSER"),
        (role.has(RoleAttribute::CreateRole), "CREATEROLE"),
        (!role.has(RoleAttribute::Inherit), "NOINHERIT"),
        (
            role.attributes.to_bits()
                & !(RoleAttribute::Inherit as u16 | RoleAttribute::Login as u16)
                != 0,
            "CREATEDB, REPLICATION or BYPASSRLS",
        ),
        (role.connection_limit != -1, "CONNECTION LIMIT"),
        (role.valid_until.is_some(), "VALID UNTIL"),
        (!role.settings.is_empty(), "ALTER ROLE … SET"),
        (
            role.memberships
                .values()
                .any(|membership| membership.is_admin),
            "WITH ADMIN OPTION",
        ),
    ];
    if let Some((_, option)) = options.iter().find(|(is_used, _)| *is_used) {
        return Err(unsupported(option));
    }
    objects.insert(
        ObjectKey::new(role.id, Part::Whole),
        Object::Role {
            name: role.name.clone(),
            can_login: role.has(RoleAttribute::Login),
        },
    );
    objects.extend(role.memberships.keys().map(|group| {
        (
            ObjectKey::new(role.id, Part::MemberOf(*group)),
            Object::Membership,
        )
    }));
    Ok(())
}
