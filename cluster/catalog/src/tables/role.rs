//! `pg_authid` and other relations about roles, and privileges in the form of `aclitem`.

use std::collections::BTreeSet;

use pyralog_sql::Environment;
use pyralog_sql::catalog::{Catalog, ObjectClass, ObjectId, Role, RoleAttribute};
use pyralog_types::{Datum, SqlError};

use crate::layout::Layout;
use crate::value::{Row, Template, array, id, name, oid, text};

/// Returns the privileges on an object; NULL for those of a new one.
pub(super) fn access_list(object: ObjectId, catalog: &Catalog) -> Datum {
    let grants = catalog.access(object).grants.as_ref();
    grants.map_or(Datum::Null, |grants| {
        let grants = grants.iter();
        array(
            grants
                .map(|grant| text(&catalog.grant_text(grant)))
                .collect(),
        )
    })
}

/// Returns the owner of an object.
pub(super) fn owner(object: ObjectId, catalog: &Catalog) -> Datum {
    id(catalog.access(object).owner)
}

pub(super) fn roles(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "oid",
        "rolname",
        "rolsuper",
        "rolinherit",
        "rolcreaterole",
        "rolcreatedb",
        "rolcanlogin",
        "rolreplication",
        "rolbypassrls",
        "rolconnlimit",
        "rolpassword",
        "rolvaliduntil",
    ];
    let template = Template::new("pg_authid", columns, &[]);
    let row = |role: &Role| {
        let has = |attribute| Datum::Bool(role.has(attribute));
        let password = role.password.as_ref();
        template.row([
            id(role.id),
            name(&role.name),
            has(RoleAttribute::Superuser),
            has(RoleAttribute::Inherit),
            has(RoleAttribute::CreateRole),
            has(RoleAttribute::CreateDatabase),
            has(RoleAttribute::Login),
            has(RoleAttribute::Replication),
            has(RoleAttribute::BypassRowSecurity),
            Datum::Int4(role.connection_limit),
            password.map_or(Datum::Null, |password| text(password.as_str())),
            role.valid_until.map_or(Datum::Null, Datum::Timestamptz),
        ])
    };
    let roles = environment.catalog.roles();
    Ok(roles.map(|role| row(role)).collect())
}

pub(super) fn members(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["roleid", "member", "grantor", "admin_option"];
    let template = Template::new("pg_auth_members", columns, &[]);
    let mut rows = Vec::new();
    for role in environment.catalog.roles() {
        for (group, membership) in &role.memberships {
            rows.push(template.row([
                id(*group),
                id(role.id),
                id(membership.grantor),
                Datum::Bool(membership.is_admin),
            ]));
        }
    }
    Ok(rows)
}

pub(super) fn settings(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["setrole", "setconfig"];
    let defaults = [("setdatabase", oid(0))];
    let template = Template::new("pg_db_role_setting", columns, &defaults);
    let roles = environment.catalog.roles();
    let roles = roles.filter(|role| !role.settings.is_empty());
    let rows = roles.map(|role| {
        let settings = role.settings.iter();
        let settings = settings.map(|(name, value)| text(&format!("{name}={value}")));
        template.row([id(role.id), array(settings.collect())])
    });
    Ok(rows.collect())
}

/// Returns the rows of `pg_shdepend`: roles that own an object or appear in its privileges.
pub(super) fn dependencies(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["dbid", "classid", "objid", "refobjid", "deptype"];
    let defaults = [
        ("objsubid", Datum::Int4(0)),
        ("refclassid", id(Layout::of("pg_authid").id)),
    ];
    let template = Template::new("pg_shdepend", columns, &defaults);
    let shown = ObjectId::SHOWN_DATABASE;
    let mut rows = Vec::new();
    for (object, access) in environment.catalog.accesses() {
        let (database, class, object) = match environment.catalog.object_class(object) {
            Some(ObjectClass::Database) => (ObjectId::new(0), "pg_database", shown),
            Some(ObjectClass::Schema) => (shown, "pg_namespace", object),
            Some(ObjectClass::Type) => (shown, "pg_type", object),
            _ => (shown, "pg_class", object),
        };
        let roles: BTreeSet<_> = access
            .grants
            .iter()
            .flatten()
            .flat_map(|grant| grant.grantee.into_iter().chain([grant.grantor]))
            .chain([access.owner])
            .collect();
        // Predefined roles cannot be dropped, so nothing depends on them.
        rows.extend(roles.range(ObjectId::FIRST_USER..).map(|role| {
            let kind = text(if *role == access.owner { "o" } else { "a" });
            template.row([
                id(database),
                id(Layout::of(class).id),
                id(object),
                id(*role),
                kind,
            ])
        }));
    }
    Ok(rows)
}
