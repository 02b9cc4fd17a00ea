//! `pg_locks`

use pyralog_sql::Environment;
use pyralog_sql::catalog::ObjectId;
use pyralog_sql::lock::LockedObject;
use pyralog_types::{Datum, SqlError};

use crate::value::{Row, Template, id, oid, text};

pub(super) fn locks(environment: &Environment<'_>) -> Result<Vec<Row>, SqlError> {
    let columns = [
        "locktype", "relation", "classid", "objid", "objsubid", "pid", "mode", "granted",
    ];
    let defaults = [
        ("database", oid(ObjectId::SHOWN_DATABASE.get())),
        ("fastpath", Datum::Bool(false)),
    ];
    let template = Template::new("pg_locks", columns, &defaults);
    let rows = environment.session.locks()?.into_iter().map(|lock| {
        let no_key = [Datum::Null, Datum::Null, Datum::Null];
        let (kind, relation, [high, low, part_count]) = match lock.object {
            LockedObject::Relation(relation) => ("relation", id(relation), no_key),
            LockedObject::Row(table) => ("tuple", id(table), no_key),
            LockedObject::Advisory { key, is_pair } => {
                let half = |bits: i64| Datum::Int8(bits & i64::from(u32::MAX));
                (
                    "advisory",
                    Datum::Null,
                    [
                        half(key >> 32),
                        half(key),
                        Datum::Int2(1 + i16::from(is_pair)),
                    ],
                )
            }
        };
        template.row([
            text(kind),
            relation,
            high,
            low,
            part_count,
            Datum::Int4(lock.process_id),
            text(&format!("{:?}Lock", lock.mode)),
            Datum::Bool(lock.is_granted),
        ])
    });
    Ok(rows.collect())
}
