//! Forged headers: those that the client rejects alone, and those that it detects with a witness.

use std::collections::BTreeSet;
use std::rc::Rc;

use pyralog_light::{Divergence, LightError, ProviderError, VerifyError};
use pyralog_primitives::action::Action;
use pyralog_primitives::block::Header;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::light_block::LightBlock;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockId, Hash, Height, StateRoot, TimestampMs};

use crate::fixtures::{Chain, GENESIS, Node, header, options, set, sign, time_of};

const HEAD: u64 = 50;

/// Returns a chain whose six validators are replaced at height 100.
fn chain() -> Rc<Chain> {
    Chain::new(
        1_000,
        100,
        |epoch| if epoch == 0 { set(0..6) } else { set(10..16) },
    )
}

/// Returns a header with a forged state root, signed by a set that the attackers choose.
fn lunatic(height: u64, time: TimestampMs, attackers: &ValidatorSet) -> LightBlock {
    let mut forged = header(height, BlockId::ZERO, [attackers.root(); 2]);
    (forged.state_root, forged.time) = (StateRoot::new(Hash::new([6; 32])), time);
    sign(forged, 9, attackers.clone(), attackers.clone())
}

fn detect(primary: &Node, witnesses: &[Node]) -> Divergence {
    let mut client = primary.client(10, options(100), witnesses);
    let Err(LightError::Diverged { evidence, .. }) = client.sync(time_of(HEAD)) else {
        panic!("no attack detected");
    };
    assert_eq!(client.trusted().height, Height::new(10));
    *evidence
}

/// Verifies reports as the chain does. Returns the number of validators accused of double votes, and of light
/// client attacks.
fn count_valid(reports: &[Action], chain: &Chain) -> (usize, usize) {
    let key = |address| set(0..6).member(&address).unwrap().key;
    let double_votes = reports.iter().filter(|report| {
        matches!(report, Action::ReportEvidence { evidence } if evidence.verify(GENESIS, &key(evidence.accused())).is_ok())
    });
    let attackers = reports.iter().filter_map(|report| match report {
        Action::ReportLightClientAttack { evidence }
            if evidence.canonical == chain.block(evidence.canonical.height.get()).header =>
        {
            evidence
                .verify(GENESIS, FinalityRule::Supermajority, Height::new(u64::MAX))
                .ok()
        }
        _ => None,
    });
    (
        double_votes.count(),
        attackers.flatten().collect::<BTreeSet<_>>().len(),
    )
}

#[test]
fn long_range_fork_is_rejected() {
    let (chain, now) = (chain(), time_of(1_000));
    // All validators of genesis have left, and sign a chain of their own.
    let fork = Node::malicious(&chain, lunatic(1_000, now, &set(0..6)));
    assert!(
        fork.client(10, options(2_000), &[]).sync(now).is_ok(),
        "the fork is well formed"
    );
    let result = fork.client(10, options(100), &[]).sync(now);
    assert!(
        matches!(result, Err(LightError::Verify(VerifyError::Expired { .. }))),
        "{result:?}"
    );
    let result = fork.client(950, options(100), &[]).sync(now);
    assert_eq!(
        result,
        Err(VerifyError::NotChild {
            height: Height::new(1_000)
        }
        .into())
    );
}

#[test]
fn exactly_a_third_cannot_forge_a_header() {
    let chain = chain();
    let sync = |attackers| {
        Node::malicious(&chain, lunatic(HEAD, time_of(HEAD), &attackers))
            .client(10, options(100), &[])
            .sync(time_of(HEAD))
    };
    assert!(sync(set(0..2)).is_err());
    assert!(sync(set(0..3)).is_ok());
}

#[test]
fn lunatic_attack_yields_evidence_only_against_attackers() {
    let chain = chain();
    let (malicious, honest) = (
        Node::malicious(&chain, lunatic(HEAD, time_of(HEAD), &set(0..3))),
        Node::honest(&chain, HEAD),
    );
    let evidence = detect(&malicious, &[malicious.clone(), honest.clone()]);
    assert_eq!(count_valid(&evidence.against_primary, &chain), (0, 3));
    assert_eq!(count_valid(&evidence.against_witness, &chain), (0, 0));
    let evidence = detect(&honest, &[malicious]);
    assert_eq!(count_valid(&evidence.against_witness, &chain), (0, 3));
}

#[test]
fn header_of_a_distant_height_is_refuted_by_its_time() {
    let chain = chain();
    let malicious = Node::malicious(&chain, lunatic(900, time_of(HEAD - 1), &set(0..3)));
    let evidence = detect(&malicious, &[Node::honest(&chain, HEAD)]);
    assert_eq!(count_valid(&evidence.against_primary, &chain), (0, 3));
    let result = malicious
        .client(10, options(100), &[Node::honest(&chain, HEAD - 2)])
        .sync(time_of(HEAD));
    assert_eq!(
        result,
        Err(LightError::Unconfirmed(Box::new(
            ProviderError::Behind.into()
        )))
    );
}

#[test]
fn equivocation_leaves_double_votes_and_amnesia_none() {
    let chain = chain();
    let other = Header {
        tx_root: MerkleRoot::new(Hash::new([6; 32])),
        ..chain.block(HEAD).header
    };
    for (round, double_votes) in [(0, 5), (1, 0)] {
        let malicious = Node::malicious(&chain, sign(other.clone(), round, set(0..6), set(0..6)));
        let evidence = detect(&malicious, &[Node::honest(&chain, HEAD)]);
        assert_eq!(evidence.against_primary.len(), double_votes);
        assert_eq!(
            count_valid(&evidence.against_primary, &chain),
            (double_votes, 0)
        );
    }
}

#[test]
fn unverifiable_witness_is_ignored() {
    let chain = chain();
    let (honest, malicious) = (
        Node::honest(&chain, HEAD),
        Node::malicious(&chain, lunatic(HEAD, time_of(HEAD), &set(20..24))),
    );
    let mut client = honest.client(10, options(100), &[malicious, honest.clone()]);
    assert!(client.sync(time_of(HEAD)).is_ok());
    assert!(matches!(client.confirmations(), [Err(_), Ok(())]));
}

#[test]
fn witnesses_are_compared_even_without_a_new_header() {
    let chain = chain();
    let honest = Node::honest(&chain, HEAD);
    let malicious = Node::malicious(&chain, lunatic(HEAD, time_of(HEAD), &set(20..24)));
    let sync = |witness: Node| {
        honest
            .client(HEAD, options(100), &[witness])
            .sync(time_of(HEAD))
    };
    assert!(sync(honest.clone()).is_ok());
    assert!(matches!(sync(malicious), Err(LightError::Unconfirmed(_))));
}

#[test]
fn trusted_header_proves_its_parent() {
    let chain = chain();
    let mut client = Node::honest(&chain, HEAD).client(HEAD, options(100), &[]);
    let mut parent = chain.block(HEAD - 1).header.clone();
    assert_eq!(client.verify_header(&parent, time_of(HEAD)), Ok(()));
    parent.time = time_of(1);
    assert!(matches!(
        client.verify_header(&parent, time_of(HEAD)),
        Err(LightError::NotInChain { .. })
    ));
}
