//! The ledger's part in proof of work, proof of stake, and changes of the consensus.

use std::convert::Infallible;

use pyralog_chain::membership::ValidatorStatus;
use pyralog_chain::{
    ActionError, Application, BlockDraft, CheckError, FinalizeError, InvalidBlock, StateError,
};
use pyralog_genesis::{
    Consensus, ConsensusKind, GenesisParts, MembersParameters, Membership, MembershipParameters,
    RULES_VERSION_MAX, StakeParameters,
};
use pyralog_primitives::action::Action;
use pyralog_primitives::attestation::{Attestation, EpochCheckpoint, Link, QuorumLink};
use pyralog_primitives::block::{Header, Seal};
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::codec::List;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::governance::{ProposalContent, Upgrade, VoteOption};
use pyralog_primitives::light_client_attack::LightClientAttack;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::mining::{RetargetBase, Target, WorkSeal};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::validator_set_proof::verify_certificate;
use pyralog_primitives::vote::{Evidence, SignedSlot};
use pyralog_primitives::{
    BasisPoints, BlockCount, BlockId, Epoch, Era, Hash, Height, Round, RulesVersion, Signature,
    StateRoot, TimestampMs, WorkNonce,
};

use super::actions::{
    TOKEN, account, consensus_key, delegate, double_vote, propose, report, undelegate, validator,
    validator_number, vote,
};
use super::network::{DAY, Network, certify, short_staking, staking_genesis};
use crate::fixtures::record;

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
    let mut parts = staking_genesis(&short_staking(), 4, &[100, 100, 100]);
    if kind == ConsensusKind::Raft {
        parts.membership = Some(Membership::new(MembershipParameters::Members(
            MembersParameters::default(),
        )));
    }
    Network::new(GenesisParts {
        consensus: Consensus::with_defaults(kind),
        ..parts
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

/// Returns the attestations of these validators to a block, this long after its timestamp.
fn attest(network: &Network, header: &Header, signers: &[usize], delay: u64) -> Certificate {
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
        era: header.era,
        source: checkpoint(epoch),
        target: checkpoint(epoch + 1),
    };
    let quorum = QuorumLink::assemble(link, network.current_set(), |address| {
        let number = validator_number(*address);
        signers
            .contains(&number)
            .then(|| consensus_key(number).sign(&link.sign_bytes(network.hash())))
    });
    Certificate::Attested {
        height,
        value,
        descendants: List::default(),
        quorum: Box::new(quorum),
    }
}

fn finalize(
    network: &mut Network,
    header: &Header,
    signers: &[usize],
    delay: u64,
) -> Result<(), FinalizeError<Infallible>> {
    let (height, value, certificate) = (
        header.height,
        header.id(),
        attest(network, header, signers, delay),
    );
    let batch = network.ledger.finalize_block(&value, certificate.clone())?;
    network.certificate = Some(certificate);
    record(&network.genesis, &batch);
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

/// Returns attestations whose target is this many epochs before that of the next block.
fn attestations(network: &Network, signers: &[usize], age: u64) -> Box<QuorumLink> {
    let slots = network.genesis.consensus().slots().unwrap();
    let epoch = Epoch::new(slots.epoch_at(network.draft().time).get() - age);
    let link = Link {
        era: network.ledger.rules().era(),
        source: EpochCheckpoint::ERA_START,
        target: EpochCheckpoint {
            epoch,
            ..EpochCheckpoint::ERA_START
        },
    };
    Box::new(QuorumLink::assemble(
        link,
        network.current_set(),
        |address| {
            let number = validator_number(*address);
            signers
                .contains(&number)
                .then(|| consensus_key(number).sign(&link.sign_bytes(network.hash())))
        },
    ))
}

const ATTESTING: [(ConsensusKind, Seal); 3] = [
    (ConsensusKind::Pos, SLOT),
    (ConsensusKind::PowPos, WORK),
    (ConsensusKind::PosPowFallback, SLOT),
];

#[test]
fn validator_that_does_not_attest_earns_nothing_and_is_jailed() {
    for (kind, seal) in ATTESTING {
        let parameters = StakeParameters {
            downtime_window_blocks: BlockCount::new(40),
            downtime_missed_max: BasisPoints::saturating(1000),
            inflation_max: BasisPoints::MAX,
            ..short_staking()
        };
        let mut network = Network::new(GenesisParts {
            consensus: Consensus::with_defaults(kind),
            ..staking_genesis(&parameters, 3, &[700, 100, 200])
        });
        for height in 1..=39 {
            // Validator 2 proposes as long as it can, and leaves out validator 1.
            let is_faulty = height % 3 == 0 && height < 20;
            network.proposer = Some(validator(if is_faulty { 2 } else { 0 }));
            network.attestations = Some(attestations(
                &network,
                if is_faulty { &[0] } else { &[0, 1] },
                1,
            ));
            run_block(&mut network, seal, true);
        }
        let [large, framed, absent] = ALL.map(|number| network.validator_state(number));
        assert_eq!(absent.reward_index, 0, "{kind}");
        assert_eq!(
            matches!(absent.status, ValidatorStatus::Jailed { .. }),
            seal == SLOT,
            "{kind}"
        );
        assert_eq!(framed.status, ValidatorStatus::Candidate);
        assert!(large.reward_index.abs_diff(framed.reward_index) < large.reward_index / 1000);
    }
}

#[test]
fn block_needs_recent_attestations_of_a_quorum() {
    let mut network = network(ConsensusKind::Pos);
    let mut forged = attestations(&network, &ALL, 1);
    forged.link.target.height = Height::FIRST;
    for wrong in [
        attestations(&network, &ALL, 0),
        attestations(&network, &ALL, 2),
        attestations(&network, &[0, 1], 1),
        forged,
    ] {
        network.attestations = Some(wrong);
        assert!(matches!(
            execute(&mut network, SLOT, false),
            Err(CheckError::Invalid(
                InvalidBlock::AttestationsEpoch | InvalidBlock::Attestations(_)
            ))
        ));
    }
}

#[test]
fn certificate_of_a_false_header_is_refused_or_slashed() {
    let forgeries: [fn(&mut Header); 4] = [
        |header| header.state_root = StateRoot::ZERO,
        |header| header.tx_root = MerkleRoot::ZERO,
        |header| header.era = Era::new(777),
        |header| header.seal = Seal::Empty,
    ];
    for forge in forgeries {
        let mut network = network(ConsensusKind::Pos);
        run_block(&mut network, SLOT, false);
        let (canonical, set) = (
            network.ledger.info().header.clone().unwrap(),
            network.current_set().clone(),
        );
        let mut forged = canonical.clone();
        forge(&mut forged);
        let verifies = |certificate: &Certificate| {
            verify_certificate(
                network.hash(),
                FinalityRule::Supermajority,
                &forged,
                certificate,
                &set,
            )
            .is_ok()
        };
        // No honest attestation conflicts with one of this epoch.
        let attested = attest(&network, &forged, &ALL, 1000 * DAY);
        let changes: [fn(&mut Link); 3] = [
            |link| link.era = Era::new(778),
            |link| link.target.height = Height::new(0),
            |link| link.target.height = Height::new(u64::MAX),
        ];
        for change in changes {
            let mut other = attested.clone();
            if let Certificate::Attested { quorum, .. } = &mut other {
                change(&mut quorum.link);
                let bytes = quorum.link.sign_bytes(network.hash());
                **quorum = QuorumLink::assemble(quorum.link, &set, |address| {
                    Some(consensus_key(validator_number(*address)).sign(&bytes))
                });
            }
            assert!(!verifies(&other));
        }
        let both = [
            attested,
            certify(network.hash(), &forged, &set, &network.offline),
        ];
        let [certificate] = both
            .into_iter()
            .filter(verifies)
            .collect::<Vec<_>>()
            .try_into()
            .unwrap();
        let validators = List::new(set.iter().copied().collect()).unwrap();
        let evidence = Box::new(LightClientAttack {
            certificate,
            validators,
            forged,
            canonical,
            bonded_height: Height::FIRST,
        });
        network.submit(3, Action::ReportLightClientAttack { evidence });
        run_block(&mut network, SLOT, false);
        assert_eq!(ALL.map(|number| network.stake(number)), [0; 3]);
    }
}

fn signed_slot(header: &Header, number: usize, change: fn(&mut Header)) -> SignedSlot {
    let mut header = Header {
        proposer: validator(number),
        ..header.clone()
    };
    change(&mut header);
    header.seal = Seal::Slot(consensus_key(number).sign(&header.slot_sign_bytes()));
    header.signed_slot().unwrap()
}

#[test]
fn two_blocks_for_one_slot_are_slashed_and_no_others() {
    let mut network = network(ConsensusKind::Pos);
    run_block(&mut network, SLOT, false);
    let header = network.ledger.info().header.clone().unwrap();
    let [first, later, sibling] = [
        signed_slot(&header, 2, |_| {}),
        signed_slot(&header, 2, |header| header.time = TimestampMs::new(7)),
        signed_slot(&header, 2, |header| header.height = Height::new(9)),
    ];
    let harmless = [
        first,
        later,
        SignedSlot {
            time: first.time,
            ..later
        },
        signed_slot(&header, 1, |_| {}),
    ];
    network.evidence = harmless
        .map(|other| Evidence::double_slot(first, other))
        .into();
    run_block(&mut network, SLOT, false);
    assert_eq!(ALL.map(|number| network.stake(number)), [100 * TOKEN; 3]);
    network.evidence = vec![Evidence::double_slot(first, sibling)];
    run_block(&mut network, SLOT, false);
    assert_eq!(
        network.validator_state(2).status,
        ValidatorStatus::Tombstoned
    );
}

fn run_sealed_or_not(network: &mut Network, seal: Seal) {
    if seal == Seal::Empty {
        network.run_block();
    } else {
        run_block(network, seal, true);
    }
}

/// The other kinds have no stake, and pay no reporter.
#[test]
fn offender_and_reporter_together_lose_under_every_consensus() {
    let voting = [
        ConsensusKind::Tendermint,
        ConsensusKind::Pbft,
        ConsensusKind::Zoned,
    ]
    .map(|kind| (kind, Seal::Empty));
    for ((kind, seal), case) in ATTESTING
        .into_iter()
        .chain(voting)
        .flat_map(|kind| (0..8).map(move |case| (kind, case)))
    {
        let [is_in_block, is_slot, is_large] = [1, 2, 4].map(|bit| case & bit > 0);
        let wealth = |has_offence: bool| {
            let mut network = Network::new(GenesisParts {
                consensus: Consensus::with_defaults(kind),
                ..staking_genesis(&short_staking(), 3, &[1_000_000, 1])
            });
            network.proposer = Some(validator(0));
            network.submit(2, delegate(1, if is_large { 400_000 } else { 100 } * TOKEN));
            (0..12).for_each(|_| run_sealed_or_not(&mut network, seal));
            let header = network.ledger.info().header.clone().unwrap();
            let evidence = if is_slot {
                Evidence::double_slot(
                    signed_slot(&header, 1, |_| {}),
                    signed_slot(&header, 1, |header| header.tx_root = MerkleRoot::ZERO),
                )
            } else {
                double_vote(network.hash(), 1, 12)
            };
            match (has_offence, is_in_block) {
                (true, true) => network.evidence = vec![evidence],
                (true, false) => network.submit(0, report(&evidence)),
                (false, _) => {}
            }
            run_sealed_or_not(&mut network, seal);
            let miner: AccountState = network
                .read(&StateKey::Account {
                    address: validator(0),
                })
                .unwrap_or_default();
            let offender = network.validator_state(1);
            assert_eq!(offender.slash.is_some(), has_offence);
            network.balance(0)
                + network.balance(1)
                + miner.balance.get()
                + offender.tokens_from_shares(TOKEN).get()
        };
        assert!(wealth(true) < wealth(false), "{kind}, case {case}");
    }
}

fn upgrade(version: u32, height: u64) -> ProposalContent {
    ProposalContent::Upgrade(Upgrade {
        release: "0.0.1".parse().unwrap(),
        height: Height::new(height),
        rules_version: RulesVersion::new(version),
    })
}

fn submit_and_approve(network: &mut Network, number: u64, content: ProposalContent) {
    network.submit(3, propose(content));
    for operator in ALL {
        network.submit(operator, vote(number, VoteOption::Yes));
    }
}

#[test]
fn upgrade_ends_the_era_and_unknown_rules_execute_no_block() {
    let mut network = network(ConsensusKind::Pos);
    // The first three are refused, so the fourth has number 1.
    for content in [upgrade(2, 100), upgrade(1, 150), upgrade(4, 150)] {
        network.submit(3, propose(content));
    }
    submit_and_approve(&mut network, 1, upgrade(2, 150));
    (0..20).for_each(|_| run_block(&mut network, SLOT, false));
    assert_eq!(
        network.ledger.rules().config.era_end(),
        Some(Height::new(149))
    );
    (20..149).for_each(|_| run_block(&mut network, SLOT, false));
    assert_invalid(
        execute(&mut network, SLOT, false),
        InvalidBlock::ParentNotFinal,
    );
    submit_and_approve(&mut network, 2, upgrade(RULES_VERSION_MAX.get() + 1, 300));
    (149..299).for_each(|_| run_block(&mut network, SLOT, true));
    assert!(matches!(
        execute(&mut network, SLOT, true),
        Err(CheckError::State(StateError::UnknownRules(_)))
    ));
}

#[test]
fn change_of_the_consensus_has_an_upper_height_and_can_be_cancelled() {
    let mut network = network(ConsensusKind::Tendermint);
    assert_eq!(
        refusal(&mut network, change("pos", u64::MAX)),
        Some(ActionError::ConsensusChangeTooLate)
    );
    assert_eq!(
        refusal(&mut network, ProposalContent::CancelConsensusChange),
        Some(ActionError::NoConsensusChange)
    );
    for (number, content, end) in [
        (1, change("pos", 9001), Some(9000)),
        (2, ProposalContent::CancelConsensusChange, None),
    ] {
        submit_and_approve(&mut network, number, content);
        network.run_to(20 * number);
        assert_eq!(
            network.ledger.rules().config.era_end(),
            end.map(Height::new)
        );
    }
}

#[test]
fn sealed_block_cannot_discard_rounds() {
    let mut network = network(ConsensusKind::Pos);
    let (parent, draft) = (
        network.ledger.info().block,
        BlockDraft {
            seal: SLOT,
            ..network.draft()
        },
    );
    let mut block = network
        .ledger
        .prepare_proposal(&parent, draft, &mut std::iter::empty())
        .unwrap()
        .block;
    std::sync::Arc::make_mut(&mut block).header.first_round = Round::new(1);
    assert_eq!(
        network
            .ledger
            .process_proposal(block, &|_| true)
            .unwrap_err(),
        CheckError::Invalid(InvalidBlock::SealedWithRound)
    );
}

#[test]
fn election_follows_a_fallback_once_over_a_third_have_proposed() {
    let mut network = network(ConsensusKind::PosPowFallback);
    network.submit(3, delegate(0, 10 * TOKEN));
    (0..11).for_each(|_| run_block(&mut network, WORK, true));
    for (proposer, has_elected) in [(1, false), (1, false), (2, true)] {
        network.proposer = Some(validator(proposer));
        run_block(&mut network, SLOT, true);
        let sets = &network.ledger.rules().validators;
        assert_eq!(sets.next != sets.current, has_elected);
    }
}

#[test]
fn rare_attestations_earn_a_part_of_the_reward() {
    for (kind, seal) in ATTESTING {
        let parameters = StakeParameters {
            inflation_max: BasisPoints::MAX,
            ..short_staking()
        };
        let mut network = Network::new(GenesisParts {
            consensus: Consensus::with_defaults(kind),
            ..staking_genesis(&parameters, 3, &[800, 100, 100])
        });
        for height in 1..=10 {
            let signers = if height == 9 { &ALL[..] } else { &[0, 1] };
            network.attestations = Some(attestations(&network, signers, 1));
            run_block(&mut network, seal, true);
        }
        let [_, steady, rare] = ALL.map(|number| network.validator_state(number).rewards.get());
        assert!(
            steady > 100 && rare == steady * 3 / 10,
            "{kind}: {rare} of {steady}"
        );
    }
}

#[test]
fn stake_that_has_left_is_liable_while_a_fallback_keeps_its_power() {
    let mut network = network(ConsensusKind::PosPowFallback);
    network.submit(2, undelegate(2, None));
    (0..150).for_each(|_| run_block(&mut network, WORK, true));
    assert_eq!(
        (network.current_set().count(), network.economy().queue_head),
        (3, 0)
    );
    let balance = network.balance(2);
    network.evidence = vec![double_vote(network.hash(), 2, 150)];
    for proposer in [0, 1].repeat(70) {
        network.proposer = Some(validator(proposer));
        run_block(&mut network, SLOT, true);
    }
    // With a third of the power, it loses nearly all.
    assert_eq!(network.economy().queue_head, 1);
    assert!(network.balance(2) < balance + TOKEN);
}

#[test]
fn largest_set_passes_a_fallback() {
    let parameters = StakeParameters {
        validator_count_max: 256,
        ..short_staking()
    };
    let mut network = Network::new(GenesisParts {
        consensus: Consensus::with_defaults(ConsensusKind::PosPowFallback),
        ..staking_genesis(&parameters, 256, &[100; 256])
    });
    let everyone: Vec<_> = (0..256).collect();
    for seal in [WORK, SLOT] {
        let header = execute(&mut network, seal, true).unwrap();
        finalize(&mut network, &header, &everyone, 0).unwrap();
    }
    assert!(network.economy().resumed.is_some());
}
