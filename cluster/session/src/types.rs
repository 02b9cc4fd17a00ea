//! Types of parameters and columns, as clients know them.

use pyralog_pgwire::session::{Column, ColumnSource};
use pyralog_pgwire::{Oid, TypeInfo, preformat};
use pyralog_sql::catalog::{Catalog, ObjectId};
use pyralog_sql::query::ResultColumn;
use pyralog_sql::{Environment, SqlType, TypeModifier};
use pyralog_types::size::text_bytes;
use pyralog_types::{Datum, PoolShare, SqlError, Text};

const TEXT: Oid = Oid(25);

/// Returns the type with an OID.
pub(crate) fn find_type(oid: Oid, catalog: &Catalog) -> Result<SqlType, SqlError> {
    let id = ObjectId::new(oid.0);
    if let Some(found) = SqlType::from_id(id) {
        return Ok(found);
    }
    catalog
        .types()
        .find_map(|found| {
            let enum_type = SqlType::Enum(found.definition.clone());
            if found.id == id {
                Some(enum_type)
            } else {
                (found.array_id == id).then(|| enum_type.array_of())
            }
        })
        .ok_or_else(|| SqlError::unsupported(format!("a parameter of the type with OID {id}")))
}

/// Reports whether the text of a value needs the session: `reg*` types, which are names of objects, records, and
/// arrays of them or of vectors. Parameters of these types are `text`.
fn is_preformatted(sql_type: &SqlType) -> bool {
    if let SqlType::Array(element) = sql_type {
        return is_preformatted(element) || element.element().is_some();
    }
    matches!(
        sql_type,
        SqlType::Record
            | SqlType::Row(_)
            | SqlType::Regproc
            | SqlType::Regprocedure
            | SqlType::Regclass
            | SqlType::Regtype
            | SqlType::Regnamespace
            | SqlType::Regrole
            | SqlType::Regoper
            | SqlType::Regoperator
            | SqlType::Regcollation
    )
}

fn text_type() -> TypeInfo {
    TypeInfo::from_oid(TEXT).expect("text is built in")
}

/// Returns the type of a result as clients know it.
fn result_type(sql_type: &SqlType, modifier: TypeModifier, catalog: &Catalog) -> TypeInfo {
    let Some(id) = sql_type.id().filter(|_| is_preformatted(sql_type)) else {
        return type_info(sql_type, modifier, catalog);
    };
    let part = |part: &SqlType| result_type(part, TypeModifier::NONE, catalog);
    let parts = match sql_type {
        SqlType::Array(element) => vec![part(element)],
        SqlType::Row(fields) => fields.iter().map(|field| part(&field.field_type)).collect(),
        _ => Vec::new(),
    };
    TypeInfo::preformatted(Oid(id.get()), parts)
}

/// Returns a type as clients know it.
pub(crate) fn type_info(sql_type: &SqlType, modifier: TypeModifier, catalog: &Catalog) -> TypeInfo {
    if is_preformatted(sql_type) {
        return text_type();
    }
    let enumeration = |sql_type: &SqlType| {
        let SqlType::Enum(enum_type) = sql_type else {
            return None;
        };
        let mut types = catalog.types();
        let found = types.find(|found| found.definition == *enum_type)?;
        let info = TypeInfo::enumeration(Oid(found.id.get()), enum_type.clone());
        Some((info, Oid(found.array_id.get())))
    };
    let found = match sql_type {
        SqlType::Enum(_) => enumeration(sql_type).map(|(info, _)| info),
        SqlType::Array(element) if matches!(**element, SqlType::Enum(_)) => {
            enumeration(element).and_then(|(info, array)| info.array(array))
        }
        _ => {
            let column_type = modifier.to_column_type(sql_type);
            let built_in = column_type.and_then(TypeInfo::built_in);
            built_in.or_else(|| TypeInfo::from_oid(Oid(sql_type.id()?.get())))
        }
    };
    found.unwrap_or_else(text_type)
}

/// Converts parameters from the types that clients know.
pub(crate) fn convert_parameters(
    parameters: &mut [Datum],
    types: &[SqlType],
    environment: &Environment<'_>,
) -> Result<(), SqlError> {
    for (datum, sql_type) in parameters.iter_mut().zip(types) {
        // The protocol knows only the types of columns: it reads `json` as `text`, and `oid` as `bigint`.
        let scalar = if let SqlType::Array(element) = sql_type {
            element
        } else {
            sql_type
        };
        if *scalar != SqlType::Char && scalar.to_column_type().is_some() {
            continue;
        }
        let parse = |datum: &Datum, sql_type: &SqlType| match datum {
            Datum::Text(text) => sql_type.parse(text, environment),
            Datum::Int8(id) => sql_type.parse(&id.to_string(), environment),
            other => Ok(other.clone()),
        };
        *datum = match (&*datum, sql_type.element()) {
            (Datum::Array(array), Some(element)) => {
                Datum::Array(array.try_map(|datum| parse(datum, &element))?.into())
            }
            _ => parse(datum, sql_type)?,
        };
    }
    Ok(())
}

/// Returns result columns as clients know them.
pub(crate) fn columns(columns: &[ResultColumn], catalog: &Catalog) -> Vec<Column> {
    let columns = columns.iter().map(|column| Column {
        name: (*column.name).to_owned(),
        type_info: result_type(&column.sql_type, column.modifier, catalog),
        source: column.source.and_then(|(table, position)| {
            Some(ColumnSource {
                table: Oid(table.get()),
                number: i16::try_from(position.to_index() + 1).ok()?,
            })
        }),
    });
    columns.collect()
}

/// Converts the values of a row to the types of [`columns`], and adds the new texts to `memory`.
pub(crate) fn convert_row(
    row: &mut [Datum],
    columns: &[ResultColumn],
    memory: &mut PoolShare,
    environment: &Environment<'_>,
) -> Result<(), SqlError> {
    for (datum, column) in row.iter_mut().zip(columns) {
        if is_preformatted(&column.sql_type) && !datum.is_null() {
            // The texts of the fields, the buffer of the whole, and the value.
            let bytes = text_bytes(datum);
            memory.grow(bytes.saturating_mul(4))?;
            let text = column.text(datum, environment)?;
            memory.shrink(3 * bytes);
            let text = Text::new(text).expect("texts of values contain no NUL");
            *datum = preformat(text, datum.clone());
        }
    }
    Ok(())
}
