//! `pyralog zk ceremony …`: the first and the last step of a trusted setup. snarkjs runs the others.

use std::path::Path;

use pyralog_prover::KEY_FILE_BYTES_MAX;
use pyralog_terminal::{Console, files, format_table};
use pyralog_zk::column_range::ColumnRangeCircuit;
use pyralog_zk::rollup::RollupCircuit;
use pyralog_zk::sealed_bid::{Bid, BidRange, SealedBidCircuit};
use pyralog_zk::transfer::{
    Note, NoteHasher, NoteSpend, TREE_DEPTH, Transfer, TransferCircuit, TransferSecret, Units,
};
use serde_json::json;

use super::{check_free, write_all_files};
use crate::zk::args::CeremonyCommand;
use crate::zk::catalog::CeremonyCircuit;
use crate::zk::error::ZkError;
use crate::zk::keys::verifying_key_document;
use crate::zk::task::{Blinding, SnarkTask, Stage};
use crate::zk::worker;

pub(super) fn run(verb: &CeremonyCommand, console: &Console) -> Result<(), ZkError> {
    match verb {
        CeremonyCommand::R1cs { statement, file } => write_r1cs(*statement, file, console),
        CeremonyCommand::Import {
            statement,
            zkey,
            verifying_key,
        } => import(*statement, zkey, verifying_key, console),
    }
}

fn write_r1cs(circuit: CeremonyCircuit, file: &Path, console: &Console) -> Result<(), ZkError> {
    let constraints = circuit.development().constraints();
    let constraints = constraints.map_err(|_| ZkError::Circuit {
        statement: circuit.name(),
    })?;
    write_all_files(&[(file, &constraints.to_r1cs())], false)?;
    let (hash, file) = (constraints.hash().get(), file.display().to_string());
    let text = format_table(&[("circuit", &hash), ("constraints", &file)]);
    Ok(console.print(&text, &json!({ "circuit": hash, "file": file }))?)
}

fn import(
    circuit: CeremonyCircuit,
    zkey: &Path,
    output: &Path,
    console: &Console,
) -> Result<(), ZkError> {
    let (task, statement) = (sample_task(circuit), circuit.name());
    check_free([output], false)?;
    let bytes = files::read(zkey, KEY_FILE_BYTES_MAX)?;
    let mut blinding = Blinding::generate().map_err(ZkError::Randomness)?;
    let key = worker::run(console, statement, move |reporter| {
        let _ = reporter.report(Stage::ReadingKey);
        task.import_zkey(&bytes, &mut blinding)
    })?;
    let key = key.map_err(|problem| ZkError::Zkey {
        path: zkey.to_owned(),
        statement,
        problem,
    })?;
    let document = verifying_key_document(statement, &key);
    write_all_files(&[(output, document.as_bytes())], false)?;
    let (hash, file) = (key.hash().get(), output.display().to_string());
    let text = format_table(&[("key hash", &hash), ("verifying key", &file)]);
    Ok(console.print(&text, &json!({ "key": hash, "file": file }))?)
}

/// Returns a true claim with its witness, for the test proof.
fn sample_task(circuit: CeremonyCircuit) -> SnarkTask {
    let (secret, blinding, external) = (1.into(), 2.into(), 3.into());
    let amount = Units::new(4);
    match circuit {
        CeremonyCircuit::RollupBatch => SnarkTask::Rollup(RollupCircuit::sample()),
        CeremonyCircuit::ColumnRange => SnarkTask::ColumnRange(ColumnRangeCircuit::sample()),
        CeremonyCircuit::SealedBid => {
            let bid = Bid {
                secret,
                amount,
                blinding,
            };
            let range = BidRange {
                commitment: bid.commitment(),
                from: Units::new(1),
                to: Units::new(9),
                external,
            };
            SnarkTask::SealedBid(Box::new(SealedBidCircuit::new(&range, &bid)))
        }
        CeremonyCircuit::ShieldedTransfer => {
            let mut hasher = NoteHasher::default();
            let owner = hasher.owner(secret);
            let note = Note {
                owner,
                amount,
                blinding,
            };
            let commitment = hasher.commitment(&note);
            let spend = NoteSpend {
                amount,
                blinding,
                sides: (0..TREE_DEPTH).map(|level| level % 2 == 0).collect(),
                siblings: vec![external; TREE_DEPTH],
            };
            let transfer = Transfer {
                root: hasher.root(commitment, &spend),
                nullifiers: [hasher.nullifier(secret, commitment); 2],
                commitments: [commitment; 2],
                value_in: Units::new(0),
                value_out: Units::new(0),
                external,
            };
            let witness = TransferSecret {
                spending_key: secret,
                spent: [spend.clone(), spend],
                created: [note; 2],
            };
            SnarkTask::Transfer(Box::new(TransferCircuit::new(&transfer, &witness)))
        }
    }
}
