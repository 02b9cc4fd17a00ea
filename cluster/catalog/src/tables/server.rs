//! Relations about the server and the session: databases, settings and time zones.

use std::collections::BTreeMap;

use pyralog_sql::Environment;
use pyralog_sql::catalog::ObjectId;
use pyralog_types::{Datum, Interval, SqlError, TimeZone};

use super::role::{access_list, owner};
use crate::constant;
use crate::layout::Layout;
use crate::value::{Row, Template, id, oid, text};

/// Encoding UTF-8.
const UTF8: i32 = 6;
/// Tablespaces, which exist in name only.
const TABLESPACES: [(u32, &str); 2] = [(1_663, "pg_default"), (1_664, "pg_global")];
/// The only database.
const DATABASE: u32 = ObjectId::SHOWN_DATABASE.get();

pub(super) fn databases(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let defaults = [
        ("oid", oid(DATABASE)),
        ("datdba", owner(ObjectId::DATABASE, environment.catalog)),
        (
            "datacl",
            access_list(ObjectId::DATABASE, environment.catalog),
        ),
        ("encoding", Datum::Int4(UTF8)),
        ("datlocprovider", text("c")),
        ("datistemplate", Datum::Bool(false)),
        ("datallowconn", Datum::Bool(true)),
        ("datconnlimit", Datum::Int4(-1)),
        ("datfrozenxid", oid(0)),
        ("datminmxid", oid(0)),
        ("dattablespace", oid(TABLESPACES[0].0)),
        ("datcollate", text("C")),
        ("datctype", text("C")),
    ];
    let template = Template::new("pg_database", ["datname"], &defaults);
    Ok(vec![
        template.row([text(environment.session.database_name())]),
    ])
}

pub(super) fn tablespaces(_: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let defaults = [("spcowner", oid(10))];
    let template = Template::new("pg_tablespace", ["oid", "spcname"], &defaults);
    let rows = TABLESPACES.map(|(own, name)| template.row([oid(own), text(name)]));
    Ok(rows.into())
}

/// Units of settings with their size in the smallest one.
const UNITS: [(&str, &str, i64); 8] = [
    ("ms", "ms", 1),
    ("ms", "s", 1_000),
    ("ms", "min", 60_000),
    ("ms", "h", 3_600_000),
    ("ms", "d", 86_400_000),
    ("kB", "kB", 1),
    ("kB", "MB", 1_024),
    ("kB", "GB", 1_048_576),
];

/// Converts a value such as `5min` to a number of the unit in which `pg_settings` has it.
fn in_unit(value: &str, unit: &str) -> String {
    let end = value.find(|next: char| !next.is_ascii_digit());
    let (number, own) = value.split_at(end.unwrap_or(value.len()));
    let mut units = UNITS.iter();
    let factor = units.find(|(base, name, _)| *base == unit && *name == own);
    let number = number.parse::<i64>().ok().zip(factor);
    let number = number.and_then(|(number, (_, _, factor))| number.checked_mul(*factor));
    number.map_or_else(|| value.to_owned(), |number| number.to_string())
}

pub(super) fn settings(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let layout = Layout::of("pg_settings");
    let known = constant::rows("pg_settings").expect("PostgreSQL has settings");
    let known = known.rows().iter().map(|row| (&row[0], row));
    let known: BTreeMap<_, _> = known.collect();
    let template = Template::new(
        "pg_settings",
        ["name", "setting"],
        &[
            ("category", text("Customized Options")),
            ("context", text("user")),
            ("vartype", text("string")),
            ("source", text("default")),
            ("pending_restart", Datum::Bool(false)),
        ],
    );
    let columns = ["setting", "unit", "context", "boot_val", "source"];
    let [setting, unit, context, default, source] = columns.map(|column| layout.position(column));
    let rows = environment
        .session
        .settings()
        .into_iter()
        .map(|(name, value)| {
            let Some(known) = known.get(&text(&name)) else {
                return template.row([text(&name), text(&value)]);
            };
            let mut row = known[..layout.columns.len()].to_vec();
            row[setting] = match &row[unit] {
                Datum::Text(unit) => text(&in_unit(&value, unit)),
                _ => text(&value),
            };
            if row[context] != text("internal") && row[setting] != row[default] {
                row[source] = text("session");
            }
            row
        });
    Ok(rows.collect())
}

pub(super) fn clients(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "pid",
        "usesysid",
        "usename",
        "application_name",
        "client_addr",
        "client_port",
        "backend_start",
        "xact_start",
        "query_start",
        "state_change",
        "state",
    ];
    let defaults = [
        ("datid", oid(DATABASE)),
        ("datname", text(environment.session.database_name())),
        ("backend_type", text("client backend")),
    ];
    let template = Template::new("pg_stat_activity", columns, &defaults);
    let (session, catalog) = (environment.session, environment.catalog);
    let rows = session.clients().into_iter().map(|client| {
        // Only those with the privileges of its role may know where a client is.
        let is_known = catalog.has_privileges_of(session.role(), client.role);
        let known = |value: Datum| if is_known { value } else { Datum::Null };
        // The statements of other sessions are not recorded.
        let own = |value: Datum| if client.is_own { value } else { Datum::Null };
        template.row([
            Datum::Int4(client.process_id),
            id(client.role),
            text(&catalog.role_name(client.role)),
            text(&client.application),
            known(text(&client.address.ip().to_string())),
            known(Datum::Int4(client.address.port().into())),
            known(Datum::Timestamptz(client.connected_at)),
            own(Datum::Timestamptz(session.transaction_time())),
            own(Datum::Timestamptz(session.statement_time())),
            own(Datum::Timestamptz(session.statement_time())),
            own(text("active")),
        ])
    });
    Ok(rows.collect())
}

pub(super) fn time_zones(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["name", "abbrev", "utc_offset", "is_dst"];
    let template = Template::new("pg_timezone_names", columns, &[]);
    let now = environment.session.transaction_time();
    let zones = TimeZone::names().filter_map(|name| {
        let offset = TimeZone::find(&name)?.offset_at(now);
        let interval = Interval {
            months: 0,
            days: 0,
            micros: i64::from(offset.seconds_east) * 1_000_000,
        };
        Some(template.row([
            text(&name),
            text(&offset.abbreviation),
            Datum::Interval(interval),
            Datum::Bool(offset.is_daylight_saving),
        ]))
    });
    Ok(zones.collect())
}
