//! Tests that the ledger's proofs verify without trusting the node, and only for true
//! claims.

use std::collections::BTreeMap;

use pyralog_chain::{
    Application, ProveError, genesis_state, prove_event, prove_receipt, prove_transaction,
};
use pyralog_genesis::Parameters;
use pyralog_primitives::action::{Name, Writers};
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::write_set::{CommitBatch, StateValue};
use pyralog_primitives::{Amount, BlockId, ByteCount, Height, LeafIndex};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use crate::fixtures::{MemoryStore, address, certify, draft, genesis, new_ledger};
use crate::model::Model;
use crate::random::{ACCOUNT_COUNT, random_below, random_transactions};

#[test]
fn states_receipts_events_and_entries_of_random_chains_are_provable() {
    let genesis = genesis(
        ACCOUNT_COUNT,
        Amount::from_tokens(100_000_000),
        Parameters::default(),
    );
    let (mut ledger, memory) = new_ledger(&genesis, ByteCount::new(1 << 30));
    let root = genesis.trust_root();
    let mut rng = ChaCha8Rng::seed_from_u64(5);
    let mut model = Model::new(&genesis);
    let mut parent = BlockId::ZERO;
    let mut before: Option<CommitBatch> = None;
    let mut proved = BTreeMap::<&str, usize>::new();
    for _ in 0..150 {
        // The durable state after the parent, which is proven below.
        let values = MemoryStore::default();
        *values.0.borrow_mut() = memory.0.borrow().clone();
        let state = model.state();
        let offered = random_transactions(&mut rng, &genesis, &model, 10);
        let draft = draft(&genesis, parent, Height::new(model.height));
        model.execute_block(address(200), 0, &offered);
        let proposal = ledger
            .prepare_proposal(&parent, draft, &mut offered.into_iter())
            .unwrap();
        let height = proposal.block.header.height;
        let certificate = certify(&genesis, height, proposal.id);
        let batch = ledger.finalize_block(&proposal.id, certificate).unwrap();
        memory.write(&batch.write_set);
        ledger.commit(height);
        parent = proposal.id;

        let provable = ledger.provable().unwrap();
        let verify = |claim: Claim| {
            let file = ChainProof::new(
                claim,
                provable.header().clone(),
                provable.certificate().clone(),
            );
            file.verify(&root)
        };
        let at = provable.height();
        assert_eq!(at.get() + 1, height.get());
        for key in keys_to_prove(&mut rng, &state) {
            let proof = provable.prove_state(&key, &values).unwrap();
            assert_eq!(proof.value(), state.get(&key).map(|value| &value[..]));
            assert_eq!(verify(Claim::State { proof }), Ok(at));
            *proved.entry("state").or_default() += 1;
            // Values of another height are rejected if they differ.
            let changed = batch.write_set.get(&key).is_some();
            let late = provable.prove_state(&key, &memory);
            assert_eq!(
                late.is_err(),
                changed && model.state().get(&key) != state.get(&key)
            );
        }
        for (name, entries) in journal_lengths(&state) {
            let journal = StateKey::Journal { journal: name };
            // Testing all entries would be slow: the first, the last, and some between.
            for index in (0..entries).step_by(7).chain(entries.checked_sub(1)) {
                let claim = provable.prove_journal_entry(&journal, LeafIndex::new(index), &values);
                assert_eq!(verify(claim.unwrap()), Ok(at));
                *proved.entry("entry").or_default() += 1;
            }
            let beyond = provable.prove_journal_entry(&journal, LeafIndex::new(entries), &values);
            assert_eq!(beyond, Err(ProveError::UnknownEntry { count: entries }));
        }
        for index in 0..batch.block.transactions.len() {
            let claim = prove_transaction(&batch.block, LeafIndex::new(index as u64));
            assert_eq!(verify(claim.unwrap()), Ok(height));
        }
        if let Some(before) = before {
            for (index, receipt) in before.receipts.iter().enumerate() {
                let index = LeafIndex::new(index as u64);
                let claim = prove_receipt(&before.receipts, index).unwrap();
                assert_eq!(verify(claim), Ok(at));
                let Outcome::Applied { events } = &receipt.outcome else {
                    let first = LeafIndex::new(0);
                    assert_eq!(prove_event(&before.receipts, index, first), None);
                    continue;
                };
                for event in 0..events.len() {
                    let event = LeafIndex::new(event as u64);
                    let claim = prove_event(&before.receipts, index, event).unwrap();
                    assert_eq!(verify(claim), Ok(at));
                    *proved.entry("event").or_default() += 1;
                }
            }
        }
        before = Some(batch);
    }
    println!("{proved:?}");
    assert!(proved["state"] > 1000 && proved["entry"] > 1000 && proved["event"] > 1000);
}

/// Returns some keys of the state, and some that do not exist.
fn keys_to_prove(rng: &mut ChaCha8Rng, state: &BTreeMap<StateKey, StateValue>) -> Vec<StateKey> {
    let mut keys: Vec<StateKey> = (0..10)
        .map(|_| {
            let index = random_below(rng, u32::try_from(state.len()).unwrap());
            state.keys().nth(index as usize).unwrap().clone()
        })
        .collect();
    for number in 0..5 {
        let nobody = address(210 + number);
        keys.push(StateKey::Account { address: nobody });
        let journal = Name::new(format!("none{number}")).unwrap();
        keys.push(StateKey::Journal { journal });
    }
    keys
}

/// Returns the journals of a state with their lengths.
fn journal_lengths(state: &BTreeMap<StateKey, StateValue>) -> BTreeMap<Name, u64> {
    let journals = state.iter().filter_map(|(key, value)| match key {
        StateKey::Journal { journal } => {
            let state = JournalState::decode(value).unwrap();
            let is_kept = matches!(state.writers, Writers::Keeper(_));
            (!is_kept).then(|| (journal.clone(), state.entries.count().get()))
        }
        _ => None,
    });
    journals.collect()
}

#[test]
fn missing_entries_are_not_provable() {
    let genesis = genesis(1, Amount::from_tokens(100), Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, ByteCount::new(1 << 30));
    assert!(
        ledger.provable().is_none(),
        "no header commits to anything yet"
    );
    crate::fixtures::commit_next_block(&genesis, &mut ledger, &memory, vec![]);
    let values = MemoryStore::default();
    values.write(&genesis_state(&genesis));
    let provable = ledger.provable().unwrap();
    let journal = StateKey::Journal {
        journal: Name::new("j").unwrap(),
    };
    let first = LeafIndex::new(0);
    let unknown = provable.prove_journal_entry(&journal, first, &values);
    assert_eq!(unknown, Err(ProveError::UnknownJournal));
    let entry = StateKey::JournalEntry {
        journal: Name::new("j").unwrap(),
        index: first,
    };
    assert_eq!(
        provable.prove_state(&entry, &values),
        Err(ProveError::NotInTree)
    );
    assert_eq!(prove_receipt(&[], first), None);
}
