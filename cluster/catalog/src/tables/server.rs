//! Relations about the server and the session: databases, settings and time zones.

use pyralog_sql::Environment;
use pyralog_sql::catalog::ObjectId;
use pyralog_types::{Datum, Interval, SqlError, TimeZone};

use super::role::{access_list, owner};
use crate::constant;
use crate::layout::Layout;
use crate::value::{Row, Template, array, id, oid, text};

/// Encoding UTF-8.
const UTF8: i32 = 6;
/// Tablespaces, which exist in name only.
const TABLESPACES: [(u32, &str); 2] = [(1_663, "pg_default"), (1_664, "pg_global")];
/// The only database.
const DATABASE: u32 = ObjectId::SHOWN_DATABASE.get();

pub(super) fn databases(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let defaults = [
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
    let template = Template::new(
        "pg_database",
        ["oid", "datname", "datdba", "datacl"],
        &defaults,
    );
    let (current, catalog) = (environment.session.database_name(), environment.catalog);
    let mut rows = vec![template.row([
        oid(DATABASE),
        text(current),
        owner(ObjectId::DATABASE, catalog),
        access_list(ObjectId::DATABASE, catalog),
    ])];
    for (name, id) in environment
        .session
        .database_names()?
        .iter()
        .zip((0..DATABASE).rev())
    {
        if name != current {
            rows.push(template.row([
                oid(id),
                text(name),
                oid(ObjectId::SUPERUSER.get()),
                Datum::Null,
            ]));
        }
    }
    Ok(rows)
}

pub(super) fn tablespaces(_: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let defaults = [("spcowner", oid(10))];
    let template = Template::new("pg_tablespace", ["oid", "spcname"], &defaults);
    let rows = TABLESPACES.map(|(own, name)| template.row([oid(own), text(name)]));
    Ok(rows.into())
}

/// Returns a column of `pg_settings` that explains a setting; NULL if there is no such text.
fn setting_text(name: &str, column: &str) -> Datum {
    let known = constant::rows("pg_settings").expect("PostgreSQL has settings");
    let column = Layout::of("pg_settings").position(column);
    known
        .find(0, &text(name))
        .first()
        .map_or(Datum::Null, |row| known.rows()[*row][column].clone())
}

/// Returns the description of a setting, or NULL.
pub fn setting_description(name: &str) -> Datum {
    setting_text(name, "short_desc")
}

pub(super) fn settings(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "name",
        "setting",
        "unit",
        "category",
        "short_desc",
        "extra_desc",
        "context",
        "vartype",
        "source",
        "min_val",
        "max_val",
        "enumvals",
        "boot_val",
        "reset_val",
    ];
    let defaults = [("pending_restart", Datum::Bool(false))];
    let template = Template::new("pg_settings", columns, &defaults);
    let rows = environment.session.settings().into_iter().map(|setting| {
        template.row([
            text(setting.name),
            text(&setting.value),
            setting.unit.map_or(Datum::Null, text),
            match setting_text(setting.name, "category") {
                Datum::Null => text("Customized Options"),
                category => category,
            },
            setting_description(setting.name),
            setting_text(setting.name, "extra_desc"),
            text(setting.context),
            text(setting.type_name),
            text(setting.source),
            setting.min.as_deref().map_or(Datum::Null, text),
            setting.max.as_deref().map_or(Datum::Null, text),
            setting.choices.map_or(Datum::Null, |choices| {
                array(choices.into_iter().map(text).collect())
            }),
            text(&setting.default),
            text(&setting.reset_value),
        ])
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
        "query",
    ];
    let defaults = [
        ("datid", oid(DATABASE)),
        ("datname", text(environment.session.database_name())),
        ("backend_type", text("client backend")),
    ];
    let template = Template::new("pg_stat_activity", columns, &defaults);
    let (session, catalog) = (environment.session, environment.catalog);
    let rows = session.clients().into_iter().map(|client| {
        // Only those with the privileges of its role may know where a client is and what it does.
        let is_known = catalog.has_privileges_of(session.role(), client.role);
        let known = |value: Datum| if is_known { value } else { Datum::Null };
        template.row([
            Datum::Int4(client.process_id),
            id(client.role),
            text(&catalog.role_name(client.role)),
            text(&client.application),
            known(text(&client.address.ip().to_string())),
            known(Datum::Int4(client.address.port().into())),
            known(Datum::Timestamptz(client.connected_at)),
            known(
                client
                    .transaction_started_at
                    .map_or(Datum::Null, Datum::Timestamptz),
            ),
            known(
                client
                    .query_started_at
                    .map_or(Datum::Null, Datum::Timestamptz),
            ),
            known(Datum::Timestamptz(client.state_changed_at)),
            known(text(client.state)),
            if is_known {
                text(&client.query.replace('\0', ""))
            } else {
                text("<insufficient privilege>")
            },
        ])
    });
    Ok(rows.collect())
}

pub(super) fn time_zones(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = ["name", "abbrev", "utc_offset", "is_dst"];
    let template = Template::new("pg_timezone_names", columns, &[]);
    let now = environment.session.transaction_time();
    let zones = TimeZone::names().filter_map(|name| {
        let offset = TimeZone::from_setting(&name)?.offset_at(now);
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
