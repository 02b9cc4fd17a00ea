//! Opens a bare `RocksDB` database and exits: the lower bound for the startup time of a
//! process that uses one.
//!
//! `bare_open DIR` opens an existing database with all its column families, or creates
//! one with as many as the store has, with the default settings of `RocksDB`.

use std::process::ExitCode;

use rocksdb::{DB, Options};

/// Number of column families of the store.
const FAMILY_COUNT: usize = 11;

fn main() -> ExitCode {
    let Some(dir) = std::env::args_os().nth(1) else {
        eprintln!("usage: bare_open DIR");
        return ExitCode::FAILURE;
    };
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    let there = DB::list_cf(&options, &dir);
    let families = there.unwrap_or_else(|_| {
        let names = (1..FAMILY_COUNT).map(|number| format!("family-{number}"));
        std::iter::once("default".to_owned()).chain(names).collect()
    });
    match DB::open_cf(&options, &dir, families) {
        Ok(_) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}
