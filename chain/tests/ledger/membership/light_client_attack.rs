//! Evidence of forged headers: it slashes their signers, and nobody else.

use std::collections::BTreeSet;

use pyralog_chain::ActionError;
use pyralog_chain::membership::ValidatorStatus;
use pyralog_primitives::action::Action;
use pyralog_primitives::block::Header;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::List;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::light_client_attack::LightClientAttack;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::validator_set_proof::verify_certificate;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{Height, Round, StateRoot, TimestampMs};

use super::actions::{TOKEN, validator};
use super::network::{Network, certify, set_of, short_staking, staking_genesis};

const ATTACKER: usize = 1;
const REPORTER: usize = 2;

/// Returns a network with five blocks, and their headers. The attacker has 40% of the power.
fn network() -> (Network, Vec<Header>) {
    let mut network = Network::new(staking_genesis(&short_staking(), 3, &[6000, 4000]));
    network.proposer = Some(validator(0));
    let headers = (0..5)
        .map(|_| network.run_block().block.header.clone())
        .collect();
    (network, headers)
}

/// Returns the evidence of a header that a set has certified.
fn certified(forged: &Header, set: &ValidatorSet, canonical: &Header) -> LightClientAttack {
    let forged = Header {
        validators_root: set.root(),
        ..forged.clone()
    };
    LightClientAttack {
        certificate: certify(forged.genesis, &forged, set, &BTreeSet::new()),
        validators: List::new(set.iter().copied().collect()).unwrap(),
        forged,
        canonical: canonical.clone(),
        bonded_height: canonical.height,
    }
}

fn report(network: &mut Network, evidence: LightClientAttack) -> Option<ActionError> {
    network.submit(
        REPORTER,
        Action::ReportLightClientAttack {
            evidence: Box::new(evidence),
        },
    );
    let proposal = network.propose();
    match network.commit(&proposal).receipts[0].outcome {
        Outcome::Applied { .. } => None,
        Outcome::Failed { code, .. } => ActionError::from_code(code),
    }
}

#[test]
fn signer_of_a_forged_header_loses_its_stake() {
    let forgeries: [fn(&mut Header); 3] = [
        |header| header.state_root = StateRoot::ZERO,
        |header| header.next_validators_root = MerkleRoot::ZERO,
        |header| header.height = Height::new(1_000_000),
    ];
    for forge in forgeries {
        let (mut network, headers) = network();
        let mut forged = headers[4].clone();
        forge(&mut forged);
        let evidence = certified(&forged, &set_of(&[(ATTACKER, 1)]), &headers[4]);
        assert_eq!(report(&mut network, evidence.clone()), None);
        assert_eq!(
            (network.stake(0), network.stake(ATTACKER)),
            (6000 * TOKEN, 0)
        );
        assert_eq!(
            network.validator_state(ATTACKER).status,
            ValidatorStatus::Tombstoned
        );
        assert_eq!(
            report(&mut network, evidence),
            Some(ActionError::DuplicateEvidence)
        );
    }
}

#[test]
fn honest_votes_cannot_frame_a_validator() {
    use ActionError::{EvidenceWithoutConflict, HeaderNotCanonical, InvalidEvidenceSignature};
    let (mut network, headers) = network();
    let (earlier, real, later) = (&headers[1], &headers[2], &headers[3]);
    let forged = Header {
        state_root: StateRoot::ZERO,
        ..real.clone()
    };
    let lost_round = Header {
        tx_root: MerkleRoot::ZERO,
        time: TimestampMs::new(real.time.get() + 60_000),
        ..real.clone()
    };
    let set = network.current_set().clone();
    let honest = |canonical| certified(real, &set, canonical);
    let mut with_honest_votes = certified(&forged, &set, real);
    with_honest_votes.certificate = honest(real).certificate;
    let mut relabelled = with_honest_votes.clone();
    if let Certificate::Quorum { value, .. } = &mut relabelled.certificate {
        *value = forged.id();
    }
    for (evidence, error) in [
        (honest(earlier), EvidenceWithoutConflict),
        (honest(real), EvidenceWithoutConflict),
        (honest(later), EvidenceWithoutConflict),
        (honest(&forged), HeaderNotCanonical),
        (certified(&lost_round, &set, real), EvidenceWithoutConflict),
        (certified(&lost_round, &set, later), EvidenceWithoutConflict),
        (with_honest_votes, EvidenceWithoutConflict),
        (relabelled, InvalidEvidenceSignature),
    ] {
        assert_eq!(
            report(&mut network, evidence.clone()),
            Some(error),
            "{evidence:?}"
        );
    }
    assert_eq!(
        (network.stake(0), network.stake(ATTACKER)),
        (6000 * TOKEN, 4000 * TOKEN)
    );
}

/// A remote signer gives such a signature to whoever has taken over its node.
#[test]
fn signers_with_at_most_a_third_are_not_slashed() {
    let mut network = Network::new(staking_genesis(&short_staking(), 3, &[1000, 1000, 1000]));
    let real = network.run_block().block.header.clone();
    let forged = Header {
        height: Height::new(1_000_000),
        ..real.clone()
    };
    let alone = certified(&forged, &set_of(&[(1, 1), (7, 1000)]), &real);
    assert_eq!(
        report(&mut network, alone),
        Some(ActionError::TooFewAttackers)
    );
    assert_eq!(network.stake(1), 1000 * TOKEN);
    assert_eq!(
        report(
            &mut network,
            certified(&forged, &set_of(&[(1, 1), (2, 1)]), &real)
        ),
        None
    );
    assert_eq!(
        [0, 1, 2].map(|number| network.stake(number)),
        [1000 * TOKEN, 0, 0]
    );
}

#[test]
fn forging_an_old_height_does_not_expire_the_evidence() {
    let (mut network, headers) = network();
    network.run_to(150);
    let mut evidence = certified(&headers[0], &set_of(&[(ATTACKER, 1)]), &headers[0]);
    assert_eq!(
        report(&mut network, evidence.clone()),
        Some(ActionError::ExpiredEvidence)
    );
    evidence.bonded_height = Height::new(150);
    assert_eq!(report(&mut network, evidence), None);
}

#[test]
fn certificate_of_a_discarded_round_is_no_evidence() {
    let (network, headers) = network();
    let invalid = Header {
        state_root: StateRoot::ZERO,
        ..headers[2].clone()
    };
    let recovered = Header {
        first_round: Round::new(1),
        ..headers[2].clone()
    };
    let is_evidence = |set: &ValidatorSet, canonical| {
        certified(&invalid, set, canonical)
            .verify(network.hash(), FinalityRule::Supermajority, Height::new(9))
            .is_ok()
    };
    assert!(!is_evidence(network.current_set(), &recovered));
    assert!(is_evidence(network.current_set(), &headers[2]));
    assert!(is_evidence(&set_of(&[(ATTACKER, 1)]), &recovered));
}

#[test]
fn header_beyond_the_chain_is_slashed_and_one_before_it_does_not_verify() {
    let (mut network, headers) = network();
    let set = set_of(&[(ATTACKER, 1)]);
    let [before, beyond] = [0, 1_000_000_000].map(|height| {
        let forged = Header {
            height: Height::new(height),
            time: TimestampMs::new(u64::MAX),
            ..headers[4].clone()
        };
        certified(&forged, &set, &headers[4])
    });
    assert!(
        verify_certificate(
            network.hash(),
            FinalityRule::Supermajority,
            &before.forged,
            &before.certificate,
            &set
        )
        .is_err()
    );
    assert_eq!(report(&mut network, beyond), None);
    assert_eq!(network.stake(ATTACKER), 0);
}
