//! Network of several validators, and their certificates.

use pyralog_chain::{Application, BlockDraft, Ledger};
use pyralog_genesis::{Consensus, ConsensusKind, Genesis, Parameters};
use pyralog_primitives::block::Block;
use pyralog_primitives::block::Seal;
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::codec::List;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{
    Address, Amount, BlockId, Height, Round, SecretKey, SignBytes, TimestampMs,
};

use crate::fixtures::{MemoryStore, genesis_with, key, validator};

/// Key number of the first validator; the others follow.
const FIRST_VALIDATOR_KEY: u8 = 200;

/// Returns a network with validators of these voting powers, and one account with a
/// million tokens.
pub(crate) fn genesis_with_powers(powers: &[u64]) -> Genesis {
    let validators = (FIRST_VALIDATOR_KEY..).zip(powers);
    let validators = validators.map(|(number, power)| validator(number, *power));
    genesis_with(
        Consensus::with_defaults(ConsensusKind::Tendermint),
        validators.collect(),
        1,
        Amount::from_tokens(1_000_000),
        Parameters::default(),
    )
}

/// Returns the key of a validator, counted from 0 as in [`genesis_with_powers`].
pub(crate) fn voter_key(number: u8) -> SecretKey {
    key(FIRST_VALIDATOR_KEY + number)
}

pub(crate) fn voter(number: u8) -> Address {
    voter_key(number).public_key().address()
}

/// Returns a certificate with votes of these validators for a block. They need not be a
/// quorum, or precommits.
pub(crate) fn vote_certificate(
    genesis: &Genesis,
    kind: VoteKind,
    height: Height,
    block: BlockId,
    signed: &[u8],
) -> Certificate {
    let set = genesis.validator_set();
    let round = Round::new(1);
    let message = SignBytes::vote(genesis.hash(), kind, height, round, Some(block));
    let secret = |address: &Address| {
        let mut all = signed.iter().map(|number| voter_key(*number));
        all.find(|key| key.public_key().address() == *address)
    };
    let members = set.iter().map(|member| member.key.address());
    let signatures = members
        .filter_map(|address| secret(&address))
        .map(|key| key.sign(&message));
    Certificate::Quorum {
        height,
        round,
        value: block,
        signers: Signers::of(&set, |member| secret(&member.key.address()).is_some()),
        signatures: List::new(signatures.collect()).unwrap(),
    }
}

/// Returns a certificate with precommits of these validators for a block.
pub(crate) fn certify(
    genesis: &Genesis,
    height: Height,
    block: BlockId,
    signed: &[u8],
) -> Certificate {
    vote_certificate(genesis, VoteKind::Precommit, height, block, signed)
}

/// Returns the input of the first validator for a block.
pub(crate) fn draft(parent_certificate: Option<Certificate>) -> BlockDraft {
    BlockDraft {
        seal: Seal::Empty,
        time: TimestampMs::new(0),
        proposer: voter(0),
        parent_certificate,
        evidence: Vec::new(),
        attestations: None,
    }
}

/// Builds a block on the last final one, with a parent certificate signed by these
/// validators. All validators then finalize it, and it is durable at once.
pub(crate) fn commit_next_block(
    genesis: &Genesis,
    ledger: &mut Ledger<MemoryStore>,
    memory: &MemoryStore,
    signed: &[u8],
    transactions: Vec<Transaction>,
) -> CommitBatch {
    let (parent, height) = (ledger.info().block, ledger.info().height);
    let certificate = (parent != BlockId::ZERO).then(|| certify(genesis, height, parent, signed));
    let proposal = ledger
        .prepare_proposal(&parent, draft(certificate), &mut transactions.into_iter())
        .unwrap();
    assert_eq!(proposal.skipped, [], "every transaction fits");
    finalize_and_commit(genesis, ledger, memory, &proposal.block)
}

/// Makes a child of the last final block final and durable.
pub(crate) fn finalize_and_commit(
    genesis: &Genesis,
    ledger: &mut Ledger<MemoryStore>,
    memory: &MemoryStore,
    block: &Block,
) -> CommitBatch {
    let (id, height) = (block.id(), block.header.height);
    let count = u8::try_from(genesis.validators().len()).unwrap();
    let all: Vec<u8> = (0..count).collect();
    let certificate = certify(genesis, height, id, &all);
    let batch = ledger.finalize_block(&id, certificate).unwrap();
    memory.write(&batch.write_set);
    ledger.commit(height);
    batch
}
