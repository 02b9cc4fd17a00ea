use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use pyralog_core::development;
use pyralog_genesis::Genesis;
use pyralog_kv::Options;
use pyralog_primitives::{ByteCount, Hash};
use pyralog_session::{Database, ExternalTables as _, Services};
use pyralog_sql::catalog::{ObjectId, Table, row_prefix};
use pyralog_store::replica::ChainReplica;
use pyralog_types::storage::{Direction, KeyRange};
use pyralog_types::{ColumnOrder, Datum, KeyBuilder, Text, prefix_end};
use tempfile::TempDir;

use super::definitions::ChainTable;
use super::{ChainTables, Sources};

fn empty_log(directory: &Path) -> pyralog_pyramid::PartitionSnapshot {
    let database = Database::open(
        &directory.join("database"),
        Options::default(),
        Services::default(),
    );
    database.unwrap().record_log().unwrap()
}

/// Returns the tables of a development chain without blocks.
fn chain_tables() -> (ChainTables, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let genesis = Genesis::parse(&development::genesis_document()).unwrap();
    let memory_max = ByteCount::new(1 << 29);
    let replica =
        ChainReplica::open(directory.path(), &genesis, Options::default(), memory_max).unwrap();
    let tables = ChainTables::new(Sources {
        store: Arc::clone(replica.store()),
        genesis,
        branch: Box::new(Vec::new),
        peers: Box::new(Vec::new),
    });
    (tables, directory)
}

fn text_key(table: &Table, text: &str) -> Vec<u8> {
    let mut key: KeyBuilder = row_prefix(table);
    let text = Datum::Text(Text::new(text).unwrap());
    key.push(&text, ColumnOrder::ASCENDING);
    key.into_bytes()
}

#[test]
fn objects_have_ids_of_their_own() {
    let (tables, _directory) = chain_tables();
    let schema = tables.schema();
    let mut ids = vec![schema.schema.id];
    for table in &schema.tables {
        ids.push(table.id);
        ids.extend(table.indexes.iter().map(|index| index.id));
        ids.extend(table.constraints.iter().map(|constraint| constraint.id));
    }
    assert!(ids.iter().all(|id: &ObjectId| id.is_external()));
    let count = ids.len();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), count);
}

#[test]
fn accounts_are_sorted_by_address_in_pages() {
    let (tables, directory) = chain_tables();
    let table = &tables.schema().tables[ChainTable::Accounts as usize];
    let rows = tables.rows(&empty_log(directory.path()), None).unwrap();
    let start = row_prefix(table).into_bytes();
    let end = prefix_end(&start).unwrap();
    let scan = |start: &[u8], end: &[u8], direction, count: usize| {
        let range = KeyRange {
            start: start.to_vec(),
            end: end.to_vec(),
            direction,
        };
        let mut keys = Vec::new();
        let visit = &mut |key: &[u8], _: &[u8]| {
            keys.push(key.to_vec());
            if keys.len() < count {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        rows.scan_rows(&range, None, visit).unwrap();
        keys
    };
    let all = scan(&start, &end, Direction::Forward, usize::MAX);
    // A page has two rows in tests.
    assert!(all.len() > 4, "{}", all.len());
    assert!(all.is_sorted());
    let mut reversed = scan(&start, &end, Direction::Backward, usize::MAX);
    reversed.reverse();
    assert_eq!(reversed, all);
    for (index, key) in all.iter().enumerate() {
        let after = [key.as_slice(), &[0]].concat();
        assert_eq!(
            scan(&after, &end, Direction::Forward, 1).first(),
            all.get(index + 1)
        );
        let before = index.checked_sub(1).and_then(|index| all.get(index));
        assert_eq!(scan(&start, key, Direction::Backward, 1).first(), before);
        let mut is_found = false;
        rows.get_row(key, None, &mut |_| is_found = true).unwrap();
        assert!(is_found);
    }
    let nobody = text_key(table, "nobody");
    rows.get_row(&nobody, None, &mut |_| panic!("there is no such address"))
        .unwrap();
    let unknown = text_key(table, &Hash::ZERO.to_string());
    rows.get_row(&unknown, None, &mut |_| panic!("there is no such address"))
        .unwrap();
}

#[test]
fn documentation_lists_the_columns() {
    let page = include_str!("../../../docs/src/build/chain-tables.md");
    let (tables, _directory) = chain_tables();
    for table in &tables.schema().tables {
        let columns = table.columns.iter();
        let columns: Vec<_> = columns
            .map(|column| format!("`{}` {}", column.name, column.column_type))
            .collect();
        let line = format!("\n| `chain.{}` | {} |", table.name, columns.join(", "));
        assert!(page.contains(&line), "the page lacks: {line}");
    }
}
