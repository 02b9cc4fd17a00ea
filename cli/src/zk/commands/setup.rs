//! `pyralog zk setup`: creates the development key of a statement.

use pyralog_prover::unsafe_setup;
use pyralog_zk::groth16::{KeyHash, UNSAFE_CHAIN_PREFIX};
use serde::Serialize;

use super::{check_free, write_all_files};
use crate::zk::args::SetUp;
use crate::zk::catalog::KnownStatement;
use crate::zk::error::ZkError;
use crate::zk::keys::verifying_key_document;
use crate::zk::task::Stage;
use crate::zk::worker;
use pyralog_terminal::{Console, format_table};

#[derive(Serialize)]
struct SetUpView {
    statement: KnownStatement,
    key: String,
    /// Always set: anyone can forge proofs for a development key.
    r#unsafe: bool,
    file: String,
    verifying_file: String,
}

pub(super) fn run(args: &SetUp, console: &Console) -> Result<(), ZkError> {
    let statement = args.statement;
    let Some(circuit) = statement.circuit() else {
        return Err(ZkError::NoKeyNeeded { statement });
    };
    check_free([&*args.key, &*args.verifying_key], args.force)?;
    let made = worker::run(console, statement.name(), move |reporter| {
        let _ = reporter.report(Stage::GeneratingKey);
        let key = unsafe_setup(circuit).ok()?;
        Some((
            key.to_unsafe_file()?,
            verifying_key_document(statement.name(), &key),
            key.hash(),
        ))
    })?;
    let made = made.filter(|(.., hash)| *hash == circuit.expected_hashes().key);
    let (proving, verifying, hash) = made.ok_or(ZkError::Circuit {
        statement: statement.name(),
    })?;
    let files = [
        (&*args.verifying_key, verifying.as_bytes()),
        (&*args.key, &*proving),
    ];
    write_all_files(&files, args.force)?;
    print_result(args, hash, console)
}

fn print_result(args: &SetUp, hash: KeyHash, console: &Console) -> Result<(), ZkError> {
    let (file, verifying_file) = (args.key.display(), args.verifying_key.display());
    console.warn(format_args!(
        "this key is UNSAFE. It is generated from a public seed, so anyone\n\
         can forge proofs for it. Only networks whose chain id begins\n\
         with {UNSAFE_CHAIN_PREFIX} accept it.",
    ));
    let text = format_table(&[
        ("key", &hash),
        ("to prove", &file),
        ("to verify", &verifying_file),
    ]);
    let view = SetUpView {
        statement: args.statement,
        key: hash.to_string(),
        r#unsafe: true,
        file: file.to_string(),
        verifying_file: verifying_file.to_string(),
    };
    Ok(console.print(&text, &view)?)
}
