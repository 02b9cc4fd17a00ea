//! Evidence of forged headers: it slashes their signers, and nobody else.

use pyralog_chain::ActionError;
use pyralog_chain::membership::ValidatorStatus;
use pyralog_primitives::action::Action;
use pyralog_primitives::block::Header;
use pyralog_primitives::light_client_attack::LightClientAttack;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::vote::{Vote, VoteKind};
use pyralog_primitives::{Height, Round, SignBytes, StateRoot, TimestampMs};

use super::actions::{TOKEN, consensus_key, validator};
use super::network::{Network, short_staking, staking_genesis};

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

fn signed(forged: &Header, kind: VoteKind, canonical: &Header) -> LightClientAttack {
    let (height, round, value) = (forged.height, Round::new(7), Some(forged.id()));
    let signature =
        consensus_key(ATTACKER).sign(&SignBytes::vote(forged.genesis, kind, height, round, value));
    LightClientAttack {
        vote: Vote {
            kind,
            height,
            round,
            value,
            validator: validator(ATTACKER),
            signature,
        },
        forged: forged.clone(),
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
        let evidence = signed(&forged, VoteKind::Precommit, &headers[4]);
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
    let honest = |canonical| signed(real, VoteKind::Precommit, canonical);
    let attack = signed(&forged, VoteKind::Precommit, real);
    for (evidence, error) in [
        (honest(earlier), EvidenceWithoutConflict),
        (honest(real), EvidenceWithoutConflict),
        (honest(later), EvidenceWithoutConflict),
        (honest(&forged), HeaderNotCanonical),
        (
            signed(&lost_round, VoteKind::Precommit, real),
            EvidenceWithoutConflict,
        ),
        (
            signed(&lost_round, VoteKind::Precommit, later),
            EvidenceWithoutConflict,
        ),
        (
            signed(&forged, VoteKind::Prevote, real),
            EvidenceWithoutConflict,
        ),
        (
            LightClientAttack {
                vote: honest(real).vote,
                ..attack.clone()
            },
            EvidenceWithoutConflict,
        ),
        (
            LightClientAttack {
                vote: Vote {
                    validator: validator(0),
                    ..attack.vote
                },
                ..attack.clone()
            },
            InvalidEvidenceSignature,
        ),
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
