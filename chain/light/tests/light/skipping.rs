//! Skipping and bisection on honest chains, and the bytes that they need.

use pyralog_light::{
    Checkpoint, LightError, Options, TrustLevel, TrustedState, VerifyError, verify_step,
};
use pyralog_primitives::attestation::{EpochCheckpoint, Link, QuorumLink};
use pyralog_primitives::block::Seal;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockId, Epoch, Era, Height, Signature};

use crate::fixtures::{Chain, GENESIS, Node, key, member, options, set, time_of};

/// Each epoch replaces one of 100 validators, and changes the power of all.
fn changing_set(epoch: u64) -> ValidatorSet {
    let members = (epoch..epoch + 100).map(|number| member(number, 1_000_000 + epoch + number % 7));
    ValidatorSet::new(members.collect()).unwrap()
}

/// Run with `--nocapture` to see the figures.
#[test]
fn head_takes_less_than_one_and_a_half_certificates_for_any_length() {
    const EPOCH_BLOCKS: u64 = 1_000;
    /// Age of the client's checkpoint: 30 validators have changed since.
    const AGE_BLOCKS: u64 = 30 * EPOCH_BLOCKS;
    let chain = Chain::new(1_000_000, EPOCH_BLOCKS, changing_set);
    for length in [100, 1_000, 10_000, 100_000, 1_000_000] {
        let head = chain.block(length);
        let reference = head.header.encode().len() + head.certificate.encode().len();
        let [(count, bytes), (count_from_genesis, bytes_from_genesis)] =
            [AGE_BLOCKS, length].map(|age| {
                let node = Node::honest(&chain, length);
                let mut client = node.client(length.saturating_sub(age), options(age + 1), &[]);
                assert_eq!(client.sync(time_of(length)), Ok(head.clone()));
                node.sent.get()
            });
        println!(
            "{length:>7} headers: {bytes} bytes, {} % of header and certificate; from genesis {count_from_genesis} light \
             blocks, {bytes_from_genesis} bytes",
            100 * bytes / reference
        );
        assert!(
            count == 1 && 2 * bytes <= 3 * reference,
            "{count} light blocks, {bytes} of {reference} bytes"
        );
    }
}

#[test]
fn bisection_crosses_a_set_that_changes_completely_in_each_block() {
    let chain = Chain::new(40, 1, |epoch| set(4 * epoch..4 * epoch + 4));
    let node = Node::honest(&chain, 40);
    let mut client = node.client(0, options(100), &[Node::honest(&chain, 40)]);
    client.sync(time_of(40)).unwrap();
    assert_eq!(*client.trusted(), chain.state(40));
    assert_eq!(node.sent.get().0, 40, "no block is requested twice");
    assert_eq!(
        client.sync(time_of(40)),
        Ok(chain.block(40)),
        "the trusted head verifies again"
    );
}

#[test]
fn higher_trust_level_needs_more_steps() {
    let chain = Chain::new(60, 10, |epoch| set(epoch..epoch + 20));
    let steps = |trust_level| {
        let node = Node::honest(&chain, 60);
        node.client(
            0,
            Options {
                trust_level,
                ..options(100)
            },
            &[],
        )
        .sync(time_of(60))
        .unwrap();
        node.sent.get().0
    };
    assert!(steps(TrustLevel::OneThird) < steps(TrustLevel::TwoThirds));
}

#[test]
fn fixed_validators_verify_old_headers_and_no_other_set() {
    let fixed = Options {
        trusting_period: None,
        ..options(0)
    };
    let chain = Chain::new(50, 100, |_| set(0..4));
    let mut client = Node::honest(&chain, 50).client(50, fixed, &[]);
    let now = time_of(1_000_000);
    assert_eq!(client.verify_header(&chain.block(7).header, now), Ok(()));
    let mut other = chain.block(7).header;
    other.parent = BlockId::ZERO;
    assert_eq!(
        client.verify_header(&other, now),
        Err(LightError::NotInChain {
            height: other.height
        })
    );

    let changing = Chain::new(50, 30, |epoch| set(epoch..epoch + 4));
    let result = Node::honest(&changing, 50).client(0, fixed, &[]).sync(now);
    assert_eq!(
        result,
        Err(VerifyError::ValidatorsChanged {
            height: Height::new(50)
        }
        .into())
    );
}

#[test]
fn checkpoint_needs_its_own_block_and_validators() {
    let chain = Chain::new(9, 1, |epoch| set(epoch..epoch + 4));
    let checkpoint: Checkpoint = chain.state(5).checkpoint().to_string().parse().unwrap();
    let start = |block| TrustedState::from_checkpoint(GENESIS, checkpoint, &block);
    assert_eq!(start(chain.block(5)), Ok(chain.state(5)));
    assert!(matches!(
        start(chain.block(6)),
        Err(VerifyError::CheckpointMismatch { .. })
    ));
    let mut forged = chain.block(5);
    forged.next_validators = set(50..54);
    assert!(matches!(start(forged), Err(VerifyError::Malformed(_))));
}

#[test]
fn attestations_count_only_under_proof_of_stake() {
    let chain = Chain::new(10, 100, |_| set(0..4));
    let mut block = chain.block(5);
    block.header.seal = Seal::Slot(Signature::new([0; Signature::BYTES]));
    let (height, value) = (block.header.height, block.header.id());
    let checkpoint = |epoch| EpochCheckpoint {
        epoch: Epoch::new(epoch),
        height,
        block: value,
    };
    let link = Link {
        era: Era::new(0),
        source: checkpoint(1),
        target: checkpoint(2),
    };
    let quorum = Box::new(QuorumLink::assemble(link, &block.validators, |address| {
        let signer = (0..4)
            .map(key)
            .find(|key| key.public_key().address() == *address)?;
        Some(signer.sign(&link.sign_bytes(GENESIS)))
    }));
    block.certificate = Certificate::Attested {
        height,
        value,
        descendants: List::default(),
        quorum,
    };
    let verify = |accepts_attestations| {
        let options = Options {
            accepts_attestations,
            ..options(100)
        };
        verify_step(&chain.state(1), &block, &options, time_of(10))
    };
    assert_eq!(
        verify(false),
        Err(VerifyError::UnexpectedAttestations { height })
    );
    assert_eq!(verify(true), Ok(()));
}
