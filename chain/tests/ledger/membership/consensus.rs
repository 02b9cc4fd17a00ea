//! The ledger's part in proof of work, proof of stake, and changes of the consensus.

use std::convert::Infallible;

use pyralog_chain::membership::ValidatorStatus;
use pyralog_chain::{
    ActionError, Application, BlockDraft, CheckError, FinalizeError, InvalidBlock,
};
use pyralog_genesis::{Consensus, ConsensusKind, GenesisParts};
use pyralog_primitives::attestation::{Attestation, EpochCheckpoint, Link, QuorumLink};
use pyralog_primitives::block::{Header, Seal};
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::codec::List;
use pyralog_primitives::governance::{ProposalContent, VoteOption};
use pyralog_primitives::mining::{RetargetBase, Target, WorkSeal};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{BlockId, Epoch, Era, Hash, Height, Signature, TimestampMs, WorkNonce};

use super::actions::{
    TOKEN, account, consensus_key, delegate, propose, validator, validator_number, vote,
};
use super::network::{DAY, Network, certify, short_staking, staking_genesis};

const SLOT: Seal = Seal::Slot(Signature::new([0; Signature::BYTES]));
const WORK: Seal = Seal::Work(WorkSeal {
    target: Target::from_bits(0),
    base: RetargetBase {
        height: Height::FIRST,
        time: TimestampMs::new(0),
        target: Target::from_bits(0),
    },
    nonce: WorkNonce::new(0),
});
const ALL: [usize; 3] = [0, 1, 2];

/// Returns a network of three equal validators and a fourth account.
fn network(kind: ConsensusKind) -> Network {
    Network::new(GenesisParts {
        consensus: Consensus::with_defaults(kind),
        ..staking_genesis(&short_staking(), 4, &[100, 100, 100])
    })
}

/// Executes the next block with a seal, and with or without the certificate of its parent.
fn execute(
    network: &mut Network,
    seal: Seal,
    has_certificate: bool,
) -> Result<Header, CheckError<Infallible>> {
    let draft = network.draft();
    let draft = BlockDraft {
        seal,
        parent_certificate: draft.parent_certificate.clone().filter(|_| has_certificate),
        ..draft
    };
    let parent = network.ledger.info().block;
    let mut transactions = network.take_input().into_iter();
    let block = network
        .ledger
        .prepare_proposal(&parent, draft, &mut transactions)?
        .block;
    network.ledger.process_proposal(block.clone(), &|_| true)?;
    Ok(block.header.clone())
}

/// Finalizes a block by the attestations of these validators, this long after its timestamp.
fn finalize(
    network: &mut Network,
    header: &Header,
    signers: &[usize],
    delay: u64,
) -> Result<(), FinalizeError<Infallible>> {
    let slots = *Consensus::with_defaults(ConsensusKind::Pos)
        .slots()
        .unwrap();
    let epoch = slots
        .epoch_at(TimestampMs::new(header.time.get() + delay))
        .get();
    let (height, value) = (header.height, header.id());
    let checkpoint = |epoch| EpochCheckpoint {
        epoch: Epoch::new(epoch),
        height,
        block: value,
    };
    let link = Link {
        era: network.ledger.rules().era(),
        source: checkpoint(epoch),
        target: checkpoint(epoch + 1),
    };
    let quorum = QuorumLink::assemble(link, network.current_set(), |address| {
        let number = validator_number(*address);
        signers
            .contains(&number)
            .then(|| consensus_key(number).sign(&link.sign_bytes(network.hash())))
    });
    let certificate = Certificate::Attested {
        height,
        value,
        descendants: List::default(),
        quorum: Box::new(quorum),
    };
    let batch = network.ledger.finalize_block(&value, certificate.clone())?;
    network.certificate = Some(certificate);
    network.store.write(&batch.write_set);
    network.ledger.commit(height);
    Ok(())
}

fn run_block(network: &mut Network, seal: Seal, has_certificate: bool) {
    let header = execute(network, seal, has_certificate).unwrap();
    finalize(network, &header, &ALL, 0).unwrap();
}

fn assert_invalid(result: Result<Header, CheckError<Infallible>>, reason: InvalidBlock) {
    assert_eq!(result.unwrap_err(), CheckError::Invalid(reason));
}

#[test]
fn each_consensus_accepts_only_its_seals() {
    use ConsensusKind::{Pos, PosPowFallback, Tendermint};
    for (kind, seal) in [
        (Tendermint, SLOT),
        (Tendermint, WORK),
        (Pos, Seal::Empty),
        (Pos, WORK),
        (PosPowFallback, Seal::Empty),
    ] {
        assert_invalid(
            execute(&mut network(kind), seal, true),
            InvalidBlock::WrongSeal { kind },
        );
    }
}

#[test]
fn new_validators_need_the_certificate_of_the_old_ones() {
    let mut network = network(ConsensusKind::Pos);
    network.submit(3, delegate(0, 10 * TOKEN));
    (0..11).for_each(|_| run_block(&mut network, SLOT, false));
    assert_eq!(network.ledger.rules().era(), Era::new(1));
    assert_invalid(
        execute(&mut network, SLOT, false),
        InvalidBlock::ParentNotFinal,
    );
    run_block(&mut network, SLOT, true);
    run_block(&mut network, SLOT, false);
    assert_eq!(network.ledger.rules().era(), Era::new(1));
}

#[test]
fn majority_finalizes_only_after_the_recovery_delay_and_jails_the_rest() {
    let mut network = network(ConsensusKind::Pos);
    let header = execute(&mut network, SLOT, false).unwrap();
    let early = finalize(&mut network, &header, &[0, 1], DAY - 1);
    assert!(matches!(
        early,
        Err(FinalizeError::Certificate(
            CertificateError::NoQuorum { .. }
        ))
    ));
    let alone = finalize(&mut network, &header, &[0], DAY + 8_000);
    assert!(matches!(
        alone,
        Err(FinalizeError::Certificate(
            CertificateError::NoMajority { .. }
        ))
    ));
    finalize(&mut network, &header, &[0, 1], DAY + 8_000).unwrap();
    network.proposer = Some(validator(0));
    assert_invalid(
        execute(&mut network, SLOT, true),
        InvalidBlock::EarlyAttestations,
    );
    network.interval = DAY + 8_000;
    run_block(&mut network, SLOT, true);
    assert_eq!(network.stake(2), 100 * TOKEN);
    assert!(matches!(
        network.validator_state(2).status,
        ValidatorStatus::Jailed { .. }
    ));
    assert_eq!(network.ledger.rules().validators.next.count(), 2);
}

#[test]
fn miner_needs_no_stake_and_its_reward_is_issued() {
    let mut network = network(ConsensusKind::PowPos);
    let (balance, issued) = (network.balance(3), network.economy().issued.get());
    network.proposer = Some(account(3));
    (0..3).for_each(|_| run_block(&mut network, WORK, true));
    assert_eq!(
        (
            network.balance(3) - balance,
            network.economy().issued.get() - issued
        ),
        (150 * TOKEN, 150 * TOKEN)
    );
}

#[test]
fn double_and_surround_votes_are_slashed_and_no_others() {
    let cases = [
        ((0, 3, 5), (0, 4, 5), true),
        ((0, 3, 5), (0, 3, 5), true),
        ((0, 2, 9), (0, 4, 5), true),
        ((0, 3, 5), (0, 5, 6), false),
        ((0, 3, 5), (0, 3, 6), false),
        ((0, 3, 5), (0, 4, 6), false),
        ((0, 2, 9), (1, 4, 5), false),
    ];
    for (one, other, is_slashable) in cases {
        let mut network = network(ConsensusKind::Pos);
        run_block(&mut network, SLOT, false);
        let attestation = |(era, source, target), block| {
            let block = BlockId::new(Hash::new([block; 32]));
            let checkpoint = |epoch| EpochCheckpoint {
                epoch: Epoch::new(epoch),
                height: Height::FIRST,
                block,
            };
            let link = Link {
                era: Era::new(era),
                source: checkpoint(source),
                target: checkpoint(target),
            };
            Attestation {
                link,
                validator: validator(2),
                signature: consensus_key(2).sign(&link.sign_bytes(network.hash())),
            }
        };
        let (one, other) = (attestation(one, 1), attestation(other, 2));
        let framed = Attestation {
            validator: validator(1),
            ..other
        };
        let useless = [(one, one), (one, framed)]
            .map(|(one, other)| Evidence::conflicting_attestations(one, other));
        network.evidence = [
            &useless[..],
            &[Evidence::conflicting_attestations(one, other)],
        ]
        .concat();
        run_block(&mut network, SLOT, false);
        assert_eq!(
            network.stake(2) < 100 * TOKEN,
            is_slashable,
            "{one:?}, {other:?}"
        );
        assert_eq!(network.stake(1), 100 * TOKEN);
    }
}

fn change(kind: &str, height: u64) -> ProposalContent {
    ProposalContent::ChangeConsensus {
        height: Height::new(height),
        kind: kind.parse().unwrap(),
        parameters: List::default(),
    }
}

fn refusal(network: &mut Network, content: ProposalContent) -> Option<ActionError> {
    network.submit(3, propose(content));
    let proposal = network.propose();
    match network.commit(&proposal).receipts[0].outcome {
        Outcome::Failed { code, .. } => ActionError::from_code(code),
        Outcome::Applied { .. } => None,
    }
}

#[test]
fn governance_changes_the_consensus_at_its_height() {
    let mut network = network(ConsensusKind::Tendermint);
    for kind in ["solo", "pow", "raft", "gossip"] {
        assert_eq!(
            refusal(&mut network, change(kind, 200)),
            Some(ActionError::UnsupportedConsensus)
        );
    }
    assert_eq!(
        refusal(&mut network, change("pos", 133)),
        Some(ActionError::ConsensusChangeTooSoon)
    );
    assert_eq!(refusal(&mut network, change("pos", 200)), None);
    for operator in ALL {
        network.submit(operator, vote(1, VoteOption::Yes));
    }
    network.run_to(20);
    assert_eq!(
        refusal(&mut network, change("pbft", 300)),
        Some(ActionError::ConsensusChangeScheduled)
    );
    network.run_to(198);
    assert_invalid(
        execute(&mut network, SLOT, true),
        InvalidBlock::WrongSeal {
            kind: ConsensusKind::Tendermint,
        },
    );
    network.run_block();
    assert_invalid(
        execute(&mut network, Seal::Empty, true),
        InvalidBlock::WrongSeal {
            kind: ConsensusKind::Pos,
        },
    );
    assert_invalid(
        execute(&mut network, SLOT, false),
        InvalidBlock::ParentNotFinal,
    );
    run_block(&mut network, SLOT, true);
    assert_eq!(
        (network.height(), network.ledger.rules().era()),
        (200, Era::new(1))
    );
}

#[test]
fn only_raft_accepts_the_precommits_of_a_majority() {
    for (kind, is_final) in [
        (ConsensusKind::Raft, true),
        (ConsensusKind::Tendermint, false),
    ] {
        let mut network = network(kind);
        let proposal = network.propose();
        let set = network.current_set().clone();
        let mut certificate = certify(
            network.hash(),
            &proposal.block.header,
            &set,
            &network.offline,
        );
        if let Certificate::Quorum {
            signers,
            signatures,
            ..
        } = &mut certificate
        {
            let first = set.iter().next().unwrap().key;
            *signers =
                pyralog_primitives::certificate::Signers::of(&set, |member| member.key != first);
            signatures.remove(0);
        }
        let root = network.genesis.trust_root();
        assert_eq!(
            certificate
                .verify(root.genesis, root.rule, &root.validators)
                .is_ok(),
            is_final
        );
        assert_eq!(
            network
                .ledger
                .finalize_block(&proposal.id, certificate)
                .is_ok(),
            is_final
        );
    }
}
