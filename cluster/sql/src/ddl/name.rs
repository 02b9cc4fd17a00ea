//! Names that PostgreSQL chooses for constraints, indexes and sequences. Programs rely on them.

use pyralog_parser::ast::Expr;

use crate::catalog::{Catalog, Name, ObjectId, Relation};
use crate::query::output_name;

/// Maximum length of a name.
const NAME_BYTES_MAX: usize = 63;

/// Joins a table, its columns and a label such as `key`. The longer of the first two is cut if the
/// name becomes too long.
fn join(table: &str, columns: &str, label: &str) -> String {
    let has_columns = !columns.is_empty();
    let available = NAME_BYTES_MAX - label.len() - 1 - usize::from(has_columns);
    let (mut table_bytes, mut column_bytes) = (table.len(), columns.len());
    while table_bytes + column_bytes > available {
        if table_bytes > column_bytes {
            table_bytes -= 1;
        } else {
            column_bytes -= 1;
        }
    }
    let table = &table[..table.floor_char_boundary(table_bytes)];
    let columns = &columns[..columns.floor_char_boundary(column_bytes)];
    if has_columns {
        format!("{table}_{columns}_{label}")
    } else {
        format!("{table}_{label}")
    }
}

/// Returns the first free name: with the label, then with 1, 2 and so on behind it.
fn choose(table: &str, columns: &[&str], label: &str, is_free: &dyn Fn(&str) -> bool) -> Name {
    let columns = columns.join("_");
    let columns = &columns[..columns.floor_char_boundary(NAME_BYTES_MAX)];
    let labels = (0..).map(|pass| match pass {
        0 => label.to_owned(),
        pass => format!("{label}{pass}"),
    });
    let mut names = labels.map(|label| join(table, columns, &label));
    let found = names.find(|name| is_free(name));
    let found = found.and_then(|name| Name::new(&name).ok());
    found.expect("there are more numbers than names")
}

/// Chooses the name of an index or sequence.
pub(super) fn relation_name(
    catalog: &Catalog,
    schema: ObjectId,
    table: &str,
    columns: &[&str],
    label: &str,
) -> Name {
    choose(table, columns, label, &|name| {
        catalog.relation_id_in(schema, name).is_none() && !has_constraint(catalog, schema, name)
    })
}

/// Chooses the name of a constraint without index.
pub(super) fn constraint_name(
    catalog: &Catalog,
    schema: ObjectId,
    table: &str,
    columns: &[&str],
    label: &str,
) -> Name {
    choose(table, columns, label, &|name| {
        !has_constraint(catalog, schema, name)
    })
}

fn has_constraint(catalog: &Catalog, schema: ObjectId, name: &str) -> bool {
    catalog.relations().any(|relation| match relation {
        Relation::Table(table) if table.schema == schema => {
            let mut constraints = table.constraints.iter();
            constraints.any(|constraint| *constraint.name == *name)
        }
        _ => false,
    })
}

/// Returns the names of the columns of an index, from which its own follows.
pub(super) fn index_column_names(columns: &[&Expr]) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for column in columns {
        let name = Some(output_name(column))
            .filter(|name| name != "?column?")
            .unwrap_or_else(|| "expr".to_owned());
        let candidates = (0..).map(|pass| match pass {
            0 => name.clone(),
            pass => format!("{name}{pass}"),
        });
        let mut candidates = candidates.filter(|name| !names.contains(name));
        let free = candidates.next();
        names.extend(free);
    }
    names
}

#[cfg(test)]
mod tests {
    use super::join;

    #[test]
    fn long_names_are_cut_where_postgresql_cuts_them() {
        assert_eq!(join("orders", "id", "seq"), "orders_id_seq");
        let (table, column) = ("t".repeat(40), "c".repeat(60));
        let name = join(&table, &column, "key");
        assert_eq!(name.len(), 63);
        assert_eq!(name, format!("{}_{}_key", &table[..29], &column[..29]));
    }
}
