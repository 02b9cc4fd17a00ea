//! Replays the recorded chains in `testdata/chains`, which have every kind of action, to their recorded roots.
//!
//! If this fails, nodes can no longer sync existing chains: put the change behind a new version of the rules
//! (`src/versions.rs`). Each file has the chain of the test of the same name; `make record-chains` writes them anew.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use borsh::BorshDeserialize;
use pyralog_chain::Application;
use pyralog_genesis::{Genesis, RULES_VERSION_MAX};
use pyralog_primitives::action::Action;
use pyralog_primitives::block::receipts_root;
use pyralog_primitives::governance::GovernanceAction;
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{ByteCount, Signature};

use crate::fixtures::{RecordedBlock, new_ledger};

/// Tags of the variants that have succeeded, and of all that exist, by the name of their enum.
#[derive(Default)]
struct Coverage {
    seen: BTreeSet<(&'static str, u8)>,
    existing: BTreeSet<(&'static str, u8)>,
    versions: BTreeSet<u32>,
}

impl Coverage {
    fn add<T: borsh::BorshSerialize + BorshDeserialize>(&mut self, variant: &T) {
        let name = std::any::type_name::<T>();
        self.seen.insert((name, borsh::to_vec(variant).unwrap()[0]));
        let exists = |tag: &u8| {
            !T::try_from_slice(&[*tag])
                .is_err_and(|error| error.to_string().contains("variant tag"))
        };
        self.existing
            .extend((0..=u8::MAX).take_while(exists).map(|tag| (name, tag)));
    }

    fn add_action(&mut self, action: &Action) {
        self.add(action);
        match action {
            Action::Staking(inner) => self.add(inner),
            Action::Governance(inner) => {
                self.add(inner);
                if let GovernanceAction::SubmitProposal { content, .. } = inner {
                    self.add(&**content);
                }
            }
            Action::Shielded(inner) => self.add(&inner.kind),
            Action::VerifyProof { proof, .. } => self.add(proof),
            Action::Rollup { action, .. } => self.add(&**action),
            Action::Auction { action, .. } => self.add(&**action),
            Action::Storage { action, .. } => self.add(&**action),
            _ => {}
        }
    }
}

fn replay(path: &Path, coverage: &mut Coverage) {
    let bytes = std::fs::read(path).unwrap();
    let mut rest = &bytes[..];
    let (mut ledger, store) = new_ledger(
        &Genesis::deserialize(&mut rest).unwrap(),
        ByteCount::new(1 << 30),
    );
    while !rest.is_empty() {
        let (block, certificate, state_root, receipts) =
            RecordedBlock::deserialize(&mut rest).unwrap();
        let height = block.header.height;
        // The accounts of some tests have no secret keys.
        let unsigned = block
            .transactions
            .iter()
            .filter(|one| one.signature == Signature::new([0; Signature::BYTES]));
        let unsigned: BTreeSet<_> = unsigned.map(Transaction::signed_id).collect();
        coverage
            .versions
            .insert(ledger.parameters().rules_version.get());
        let id = ledger
            .process_proposal(Arc::new(block), &|id| unsigned.contains(id))
            .unwrap();
        let batch = ledger.finalize_block(&id, certificate).unwrap();
        assert_eq!(
            (batch.state_root, receipts_root(&batch.receipts)),
            (state_root, receipts),
            "height {height}"
        );
        store.write(&batch.write_set);
        ledger.commit(height);
        for (transaction, receipt) in batch.block.transactions.iter().zip(&batch.receipts) {
            if matches!(receipt.outcome, Outcome::Applied { .. }) {
                transaction
                    .body
                    .actions
                    .iter()
                    .for_each(|action| coverage.add_action(action));
            }
        }
    }
}

#[test]
fn recorded_chains_replay_to_their_roots() {
    let mut coverage = Coverage::default();
    for entry in std::fs::read_dir("testdata/chains").unwrap() {
        let path = entry.unwrap().path();
        println!("{}", path.display());
        replay(&path, &mut coverage);
    }
    let missing: Vec<_> = coverage.existing.difference(&coverage.seen).collect();
    assert!(missing.is_empty(), "record a chain with {missing:?}");
    assert!(
        coverage
            .versions
            .into_iter()
            .eq(1..=RULES_VERSION_MAX.get())
    );
}
