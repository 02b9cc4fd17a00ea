//! Tests that proofs verify from the validators of genesis, and only for the true chain.

use std::collections::BTreeSet;

use pyralog_chain::prove_validators;
use pyralog_genesis::StakeParameters;
use pyralog_primitives::certificate::CertificateError;
use pyralog_primitives::chain_proof::{ChainProof, ChainProofError, Claim};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validator_set_proof::{
    ValidatorSetProof, ValidatorSetProofError, ValidatorSetTransition,
};
use pyralog_primitives::{BlockCount, Height, TimestampMs};

use super::actions::{TOKEN, create, delegate, validator};
use super::network::{Network, certify, set_of, short_staking, staking_genesis};
use crate::fixtures::MemoryStore;

const EPOCH_BLOCKS: u64 = 3;

/// Network with four active validators, and a proof file for each of its heights.
struct ProvenChain {
    network: Network,
    proofs: Vec<ChainProof>,
}

impl ProvenChain {
    fn new(genesis_stake: u128) -> Self {
        let parameters = StakeParameters {
            epoch_blocks: BlockCount::new(EPOCH_BLOCKS),
            validator_count_max: 4,
            ..short_staking()
        };
        Self {
            network: Network::new(staking_genesis(&parameters, 32, &[genesis_stake; 4])),
            proofs: Vec::new(),
        }
    }

    /// Replaces all validators four times, `step` of them in each epoch.
    fn with_turnover(genesis_stake: u128, step: usize) -> Self {
        let mut chain = Self::new(genesis_stake);
        for first in (4..20).step_by(step) {
            for number in first..first + step {
                let stake = (100 + number as u128) * TOKEN;
                let action = create(chain.network.hash(), number, stake);
                chain.network.submit(number, action);
            }
            chain.run_epoch();
        }
        chain.run_epoch();
        let last = set_of(&[(16, 116), (17, 117), (18, 118), (19, 119)]);
        assert_eq!(*chain.network.current_set(), last);
        chain
    }

    fn run_epoch(&mut self) {
        for _ in 0..EPOCH_BLOCKS {
            let before = MemoryStore::default();
            before.0.replace(self.network.store.0.borrow().clone());
            self.network.run_block();
            let provable = self.network.ledger.provable().unwrap();
            let proof = provable.prove_state(&StateKey::Economy, &before).unwrap();
            let (header, certificate) = (provable.header(), provable.certificate());
            let mut file =
                ChainProof::new(Claim::State { proof }, header.clone(), certificate.clone());
            file.validator_set_proof = self.prove_set(&file);
            self.proofs.push(file);
        }
    }

    fn prove_set(&self, file: &ChainProof) -> Option<Box<ValidatorSetProof>> {
        let proof = prove_validators(&file.header, &file.certificate, &self.network.store);
        proof.unwrap().map(Box::new)
    }

    fn verify(&self, file: &ChainProof) -> Result<Height, ChainProofError> {
        file.verify(&self.network.genesis.trust_root())
    }

    /// Checks the files of all heights. Returns the highest number of transitions in one.
    fn verify_all(&self) -> usize {
        let genesis_root = self.network.genesis.validator_set().root();
        for (parent, file) in (0..).zip(&self.proofs) {
            assert_eq!(self.verify(file), Ok(Height::new(parent)));
            assert_eq!(ChainProof::decode(&file.encode()).as_ref(), Ok(file));
            let has_genesis_set = file.header.validators_root == genesis_root;
            assert_eq!(file.validator_set_proof.is_none(), has_genesis_set);
            assert_eq!(
                self.prove_set(file),
                file.validator_set_proof,
                "from a later state"
            );
        }
        self.proofs
            .iter()
            .map(|file| transitions(file).len())
            .max()
            .unwrap()
    }

    fn transition_count(&self) -> u64 {
        self.network.ledger.rules().validators.transition_count
    }

    /// Returns the error for the last file with changed transitions.
    fn error_after(
        &self,
        change: impl FnOnce(&mut Vec<ValidatorSetTransition>),
    ) -> ValidatorSetProofError {
        let mut file = self.proofs.last().unwrap().clone();
        let mut list = transitions(&file);
        change(&mut list);
        file.validator_set_proof.as_mut().unwrap().transitions = List::new(list).unwrap();
        match self.verify(&file) {
            Err(ChainProofError::ValidatorSetProof(error)) => error,
            other => panic!("expected an error of the set proof, found {other:?}"),
        }
    }
}

fn transitions(file: &ChainProof) -> Vec<ValidatorSetTransition> {
    let proof = file.validator_set_proof.as_ref();
    proof.map_or(Vec::new(), |proof| proof.transitions.to_vec())
}

/// Returns a chain of 15 blocks whose whole set changes after the heights 4, 7, 10 and 13.
fn abrupt_chain() -> ProvenChain {
    ProvenChain::with_turnover(100, 4)
}

fn untrusted(height: u64) -> ValidatorSetProofError {
    let height = Height::new(height);
    ValidatorSetProofError::Untrusted { height }
}

fn mismatch(height: u64) -> ValidatorSetProofError {
    let height = Height::new(height);
    ValidatorSetProofError::Mismatch { height }
}

#[test]
fn proofs_verify_at_every_height_of_abrupt_turnover() {
    let chain = abrupt_chain();
    assert_eq!((chain.transition_count(), chain.verify_all()), (4, 4));
}

#[test]
fn proofs_verify_at_every_height_of_gradual_turnover() {
    // Three of four validators are a quorum, so a proof needs every second transition.
    let chain = ProvenChain::with_turnover(100, 1);
    assert_eq!((chain.transition_count(), chain.verify_all()), (16, 8));
}

#[test]
fn small_power_changes_need_no_transitions() {
    let mut chain = ProvenChain::new(1000);
    for epoch in 0..41 {
        chain.network.offline = BTreeSet::from([validator(epoch % 3)]);
        chain.network.submit(5, delegate(epoch % 4, TOKEN));
        chain.run_epoch();
    }
    assert_eq!((chain.transition_count(), chain.verify_all()), (40, 0));
}

#[test]
fn proof_with_dropped_transition_is_rejected() {
    let chain = abrupt_chain();
    for (index, next_height) in [7, 10, 13, 15].into_iter().enumerate() {
        let error = chain.error_after(|list| drop(list.remove(index)));
        assert_eq!(error, untrusted(next_height));
    }
    let mut file = chain.proofs.last().unwrap().clone();
    file.validator_set_proof = None;
    let height = Height::new(15);
    let expected = ChainProofError::ValidatorSetMismatch { height };
    assert_eq!(chain.verify(&file), Err(expected));
}

#[test]
fn proof_with_unordered_transitions_is_rejected() {
    let chain = abrupt_chain();
    let height = Height::new(10);
    let expected = ValidatorSetProofError::Unordered { height };
    assert_eq!(chain.error_after(|list| list.swap(1, 2)), expected);
    let repeated = chain.error_after(|list| list.insert(2, list[2].clone()));
    assert_eq!(repeated, expected);
}

#[test]
fn transition_of_another_network_is_rejected() {
    // The other network has the same keys, and from height 5 on the same sets.
    let (chain, other) = (abrupt_chain(), ProvenChain::with_turnover(99, 4));
    let foreign = transitions(other.proofs.last().unwrap()).remove(1);
    assert_eq!(chain.error_after(|list| list[1] = foreign), mismatch(7));
    let error = chain.error_after(|list| {
        let (one, offline) = (&mut list[1], BTreeSet::new());
        one.certificate = certify(other.network.hash(), &one.header, &one.validators, &offline);
    });
    assert!(matches!(
        error,
        ValidatorSetProofError::Certificate { height, error: CertificateError::BadSignature(_) }
            if height.get() == 7
    ));
}

#[test]
fn tampered_transition_is_rejected() {
    let chain = abrupt_chain();
    let own = set_of(&[(30, 1)]);
    let changes: [&dyn Fn(&mut ValidatorSetTransition); 4] = [
        &|one| one.validators = own.clone(),
        &|one| one.next_validators = own.clone(),
        &|one| one.header.time = TimestampMs::new(1),
        &|one| {
            one.header.next_validators_root = own.root();
            one.next_validators = own.clone();
        },
    ];
    for change in changes {
        assert_eq!(chain.error_after(|list| change(&mut list[1])), mismatch(7));
    }
}

#[test]
fn self_made_set_is_rejected() {
    let chain = abrupt_chain();
    let (genesis, offline) = (chain.network.hash(), BTreeSet::new());
    // Half of the last true set takes part, with any power that it likes.
    let own = set_of(&[(18, 1_000_000), (19, 1_000_000), (30, 1)]);
    let mut file = chain.proofs.last().unwrap().clone();
    file.header.validators_root = own.root();
    file.certificate = certify(genesis, &file.header, &own, &offline);
    file.validator_set_proof.as_mut().unwrap().validators = own.clone();
    assert_eq!(chain.verify(&file), Err(untrusted(15).into()));

    let error = chain.error_after(|list| {
        let one = &mut list[3];
        one.header.validators_root = own.root();
        one.certificate = certify(genesis, &one.header, &own, &offline);
        one.validators = own.clone();
    });
    assert_eq!(error, untrusted(13));
}
