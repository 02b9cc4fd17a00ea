//! The tuning options of definitions: all that a definition may contain without an effect.
//!
//! They tune PostgreSQL's storage or planner, and change no result. This module checks them as PostgreSQL
//! does, and nothing stores them. `docs/src/spec/sql.md` has the same list.

use pyralog_parser::ast::{ColumnTuning, CreateIndex, StorageParameter, Tuning};
use pyralog_types::{ColumnType, SqlError, SqlState};

use self::Values::{Boolean, BooleanOrAuto, Integer, Real};
use crate::catalog::{Name, ObjectName, Table};
use crate::sql_type::SqlType;

/// Valid values of a storage parameter. Numbers have their minimum and maximum.
#[derive(Clone, Copy)]
enum Values {
    Boolean,
    BooleanOrAuto,
    Integer(i32, i32),
    Real(f64, f64),
}

type Parameters = &'static [(&'static str, Values)];

/// Parameters of tables that also exist with the prefix `toast.`.
const VACUUM_PARAMETERS: Parameters = &[
    ("autovacuum_enabled", Boolean),
    ("autovacuum_freeze_max_age", Integer(100_000, 2_000_000_000)),
    ("autovacuum_freeze_min_age", Integer(0, 1_000_000_000)),
    ("autovacuum_freeze_table_age", Integer(0, 2_000_000_000)),
    (
        "autovacuum_multixact_freeze_max_age",
        Integer(10_000, 2_000_000_000),
    ),
    (
        "autovacuum_multixact_freeze_min_age",
        Integer(0, 1_000_000_000),
    ),
    (
        "autovacuum_multixact_freeze_table_age",
        Integer(0, 2_000_000_000),
    ),
    ("autovacuum_vacuum_cost_delay", Real(0.0, 100.0)),
    ("autovacuum_vacuum_cost_limit", Integer(1, 10_000)),
    ("autovacuum_vacuum_insert_scale_factor", Real(0.0, 100.0)),
    ("autovacuum_vacuum_insert_threshold", Integer(-1, i32::MAX)),
    ("autovacuum_vacuum_scale_factor", Real(0.0, 100.0)),
    ("autovacuum_vacuum_threshold", Integer(0, i32::MAX)),
    ("log_autovacuum_min_duration", Integer(-1, i32::MAX)),
    ("vacuum_index_cleanup", BooleanOrAuto),
    ("vacuum_truncate", Boolean),
];
const TABLE_PARAMETERS: Parameters = &[
    ("autovacuum_analyze_scale_factor", Real(0.0, 100.0)),
    ("autovacuum_analyze_threshold", Integer(0, i32::MAX)),
    ("fillfactor", Integer(10, 100)),
    ("parallel_workers", Integer(0, 1_024)),
    ("toast_tuple_target", Integer(128, 8_160)),
    ("user_catalog_table", Boolean),
];
const INDEX_PARAMETERS: Parameters = &[
    ("deduplicate_items", Boolean),
    ("fillfactor", Integer(10, 100)),
    ("vacuum_cleanup_index_scale_factor", Real(0.0, 1e10)),
];
const COLUMN_PARAMETERS: Parameters = &[
    ("n_distinct", Real(-1.0, f64::MAX)),
    ("n_distinct_inherited", Real(-1.0, f64::MAX)),
];

/// Checks the options of a table.
pub(super) fn check_table_tuning(table: &Table, options: &[Tuning]) -> Result<(), SqlError> {
    options.iter().try_for_each(|option| match option {
        Tuning::Parameters(parameters) => check_table_parameters(parameters),
        Tuning::ResetParameters(parameters) => check_reset(parameters),
        Tuning::Tablespace(name) => check_tablespace(name),
        Tuning::AccessMethod(name) if **name != *"heap" => Err(unsupported_method(name)),
        Tuning::ClusterOn(Some(index)) => check_cluster_index(table, index),
        Tuning::AccessMethod(_)
        | Tuning::ClusterOn(None)
        | Tuning::Unlogged
        | Tuning::FullReplicaIdentity => Ok(()),
    })
}

/// Checks the options of an index.
pub(super) fn check_index_tuning(options: &[Tuning]) -> Result<(), SqlError> {
    options.iter().try_for_each(|option| match option {
        Tuning::Parameters(parameters) => check_parameters(parameters, INDEX_PARAMETERS, &[]),
        Tuning::ResetParameters(parameters) => check_reset(parameters),
        Tuning::Tablespace(name) => check_tablespace(name),
        _ => Err(SqlError::new(
            SqlState::WRONG_OBJECT_TYPE,
            "only tables have this option",
        )),
    })
}

/// Checks an option of a column.
pub(super) fn check_column_tuning(
    column_type: &ColumnType,
    option: &ColumnTuning,
) -> Result<(), SqlError> {
    use ColumnType as Type;
    let has_variable_length = matches!(
        column_type,
        Type::Text
            | Type::Varchar(_)
            | Type::Char(_)
            | Type::Bytea
            | Type::Numeric(_)
            | Type::Jsonb
            | Type::Array(_)
    );
    let fixed_length = |name: &Name| {
        Err(SqlError::unsupported(format!(
            "\"{name}\" for a column of the type {column_type}"
        )))
    };
    match option {
        ColumnTuning::Parameters(parameters) => {
            check_parameters(parameters, COLUMN_PARAMETERS, &[])
        }
        ColumnTuning::ResetParameters(parameters) => check_reset(parameters),
        ColumnTuning::Statistics(-1..) => Ok(()),
        ColumnTuning::Statistics(target) => Err(SqlError::parameter(format!(
            "statistics target {target} is too low"
        ))),
        ColumnTuning::Storage(name) => match name.to_lowercase().as_str() {
            "external" | "extended" | "main" if !has_variable_length => fixed_length(name),
            "external" | "extended" | "main" | "plain" => Ok(()),
            _ => Err(SqlError::parameter(format!(
                "invalid storage type \"{name}\""
            ))),
        },
        ColumnTuning::Compression(name) => match &**name {
            "pglz" | "lz4" if !has_variable_length => fixed_length(name),
            "pglz" | "lz4" | "default" => Ok(()),
            _ => Err(SqlError::parameter(format!(
                "invalid compression method \"{name}\""
            ))),
        },
    }
}

/// Checks `USING`. An ordered index does all that a hash index does.
pub(super) fn check_index_method(index: &CreateIndex) -> Result<(), SqlError> {
    let has_order = index
        .columns
        .iter()
        .any(|column| column.is_descending.or(column.has_nulls_first).is_some());
    let feature = match &*index.method {
        "hash" if index.is_unique => "a unique hash index",
        "hash" if index.columns.len() + index.included.len() > 1 => {
            "a hash index with several columns"
        }
        "hash" if has_order => "a hash index with an order",
        "btree" | "hash" => return Ok(()),
        _ => return Err(unsupported_method(&index.method)),
    };
    Err(SqlError::unsupported(feature))
}

/// Checks that an operator class has the default order of a type. Text has that of `…_pattern_ops`.
pub(super) fn check_operator_class(
    class: &ObjectName,
    column_type: &ColumnType,
) -> Result<(), SqlError> {
    let prefixes: &[&str] = match SqlType::from(column_type) {
        SqlType::Text | SqlType::Varchar => &["text", "text_pattern", "varchar", "varchar_pattern"],
        SqlType::Char => &["bpchar", "bpchar_pattern"],
        SqlType::Array(_) => &["array"],
        SqlType::Enum(_) => &["enum"],
        SqlType::Bool => &["bool"],
        SqlType::Int2 => &["int2"],
        SqlType::Int4 => &["int4"],
        SqlType::Int8 => &["int8"],
        SqlType::Float4 => &["float4"],
        SqlType::Float8 => &["float8"],
        SqlType::Numeric => &["numeric"],
        SqlType::Bytea => &["bytea"],
        SqlType::Date => &["date"],
        SqlType::Time => &["time"],
        SqlType::Timestamp => &["timestamp"],
        SqlType::Timestamptz => &["timestamptz"],
        SqlType::Interval => &["interval"],
        SqlType::Uuid => &["uuid"],
        SqlType::Jsonb => &["jsonb"],
        _ => &[],
    };
    let is_built_in = matches!(class.schema.as_deref(), None | Some("pg_catalog"));
    if is_built_in
        && class
            .name
            .strip_suffix("_ops")
            .is_some_and(|prefix| prefixes.contains(&prefix))
    {
        return Ok(());
    }
    Err(SqlError::unsupported(format!(
        "the operator class \"{class}\" for the type {column_type}"
    )))
}

/// Checks the index of `CLUSTER`.
pub(super) fn check_cluster_index(table: &Table, name: &Name) -> Result<(), SqlError> {
    match table.indexes.iter().find(|index| index.name == *name) {
        Some(index) if index.predicate.is_some() => {
            Err(SqlError::unsupported("CLUSTER on a partial index"))
        }
        None if table.row_key_name() != Some(name) => {
            let message = format!(
                "index \"{name}\" for table \"{}\" does not exist",
                table.name
            );
            Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
        }
        _ => Ok(()),
    }
}

fn unsupported_method(name: &Name) -> SqlError {
    SqlError::unsupported(format!("the access method \"{name}\""))
}

fn check_tablespace(name: &Name) -> Result<(), SqlError> {
    if **name == *"pg_default" {
        return Ok(());
    }
    Err(SqlError::unsupported(format!("the tablespace \"{name}\"")))
}

fn check_reset(parameters: &[StorageParameter]) -> Result<(), SqlError> {
    if parameters.iter().all(|parameter| parameter.value.is_none()) {
        return Ok(());
    }
    Err(SqlError::new(
        SqlState::SYNTAX_ERROR,
        "RESET must not include values for parameters",
    ))
}

fn check_table_parameters(parameters: &[StorageParameter]) -> Result<(), SqlError> {
    let (oids, others): (Vec<_>, Vec<_>) = parameters
        .iter()
        .cloned()
        .partition(|parameter| parameter.namespace.is_none() && *parameter.name == *"oids");
    if oids
        .iter()
        .any(|oids| oids.value.as_deref().and_then(parse_boolean) != Some(false))
    {
        return Err(SqlError::unsupported("a table WITH OIDS"));
    }
    check_parameters(&others, TABLE_PARAMETERS, VACUUM_PARAMETERS)
}

fn parse_boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Checks names and values. The parameters in `toast` exist with and without that prefix.
fn check_parameters(
    parameters: &[StorageParameter],
    own: Parameters,
    toast: Parameters,
) -> Result<(), SqlError> {
    for (index, parameter) in parameters.iter().enumerate() {
        let (name, text) = (
            &parameter.name,
            parameter.value.as_deref().unwrap_or("true"),
        );
        let own = match parameter.namespace.as_deref() {
            None => own,
            Some("toast") if !toast.is_empty() => &[],
            Some(other) => {
                return Err(SqlError::parameter(format!(
                    "unrecognized parameter namespace \"{other}\""
                )));
            }
        };
        let Some((_, values)) = own.iter().chain(toast).find(|(known, _)| **known == **name) else {
            return Err(SqlError::parameter(format!(
                "unrecognized parameter \"{name}\""
            )));
        };
        if parameters[..index]
            .iter()
            .any(|other| other.name == *name && other.namespace == parameter.namespace)
        {
            return Err(SqlError::parameter(format!(
                "parameter \"{name}\" specified more than once"
            )));
        }
        let number = text.trim().parse().unwrap_or(f64::NAN);
        let is_valid = match *values {
            BooleanOrAuto if text.eq_ignore_ascii_case("auto") => true,
            Boolean | BooleanOrAuto => parse_boolean(text).is_some(),
            Integer(min, max) => {
                (f64::from(min)..=f64::from(max)).contains(&number.round_ties_even())
            }
            Real(min, max) => (min..=max).contains(&number),
        };
        if !is_valid {
            return Err(SqlError::parameter(format!(
                "invalid value for option \"{name}\": {text}"
            )));
        }
    }
    Ok(())
}
