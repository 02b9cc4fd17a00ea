//! Nodes of validators.

use pyralog_swarm::{StartError, Swarm, ValidatorProof};
use tempfile::tempdir;

use crate::{address, genesis, is_connected, key, peer, settings, start, wait_until};

pub(crate) fn proof(validator: u8, node: u8) -> ValidatorProof {
    ValidatorProof::sign(&key(validator), genesis(), peer(node))
}

#[tokio::test]
async fn proof_shows_the_validator_of_a_peer() {
    let directory = tempdir().unwrap();
    let one = start(settings(1, directory.path())).await;
    let mut two = settings(2, directory.path());
    two.validator_proof = Some(proof(50, 2));
    two.bootstrap_peers.push(address(&one));
    let two = start(two).await;
    wait_until("connected", || is_connected(&one, peer(2))).await;
    wait_until("connected", || is_connected(&two, peer(1))).await;
    let validator = one.handle().peers()[0].validator;
    assert_eq!(validator, Some(key(50).public_key()));
    assert_eq!(two.handle().peers()[0].validator, None);
}

#[tokio::test]
async fn node_does_not_start_with_the_proof_of_another_node() {
    let directory = tempdir().unwrap();
    let mut two = settings(2, directory.path());
    two.validator_proof = Some(proof(50, 3));
    let error = Swarm::start(two).await.unwrap_err();
    assert!(matches!(error, StartError::InvalidProof { .. }), "{error}");
}

#[tokio::test]
async fn known_validator_is_dialled_beyond_the_target() {
    let directory = tempdir().unwrap();
    let mut validator = settings(2, directory.path());
    validator.validator_proof = Some(proof(50, 2));
    validator.has_discovery = false;
    let validator = start(validator).await;
    let begin = |target| {
        let mut one = settings(1, directory.path());
        one.has_discovery = false;
        one.limits.outbound_target = target;
        one
    };
    let mut one = begin(1);
    one.bootstrap_peers.push(address(&validator));
    let one = start(one).await;
    wait_until("connected", || is_connected(&one, peer(2))).await;
    one.handle().close().await;
    drop(one);

    let one = start(begin(0)).await;
    one.handle().set_validators([key(50).public_key()].into());
    wait_until("dialled", || is_connected(&one, peer(2))).await;
}

#[tokio::test]
async fn validator_is_accepted_beyond_the_inbound_limit() {
    let directory = tempdir().unwrap();
    let mut one = settings(1, directory.path());
    one.limits.inbound_max = 1;
    one.has_discovery = false;
    let one = start(one).await;
    let begin = |number: u8| {
        let mut other = settings(number, directory.path());
        other.validator_proof = (number == 2).then(|| proof(50, 2));
        other.has_discovery = false;
        other.listen_addresses = Vec::new(); // So that it must dial.
        other.bootstrap_peers.push(address(&one));
        start(other)
    };
    let validator = begin(2).await;
    wait_until("connected", || is_connected(&one, peer(2))).await;
    one.handle().set_validators([key(50).public_key()].into());
    validator.handle().close().await;
    drop(validator);
    wait_until("gone", || !is_connected(&one, peer(2))).await;
    let _three = begin(3).await;
    wait_until("connected", || is_connected(&one, peer(3))).await;

    let _four = begin(4).await;
    let _validator = begin(2).await;
    wait_until("let in", || is_connected(&one, peer(2))).await;
    assert!(!is_connected(&one, peer(4)), "nobody else is");
}
