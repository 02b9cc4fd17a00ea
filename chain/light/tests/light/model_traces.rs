//! The model-based traces of tendermint-rs get the same verdicts. `testdata/outside/README.md` has their source.

use pyralog_light::{Options, TrustedState, VerifyError, verify_step};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::light_block::LightBlock;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockId, DurationMs, Height, Signature, TimestampMs};
use serde::Deserialize;

use crate::fixtures::{GENESIS, certify, header, key, member, options, set};

#[derive(Deserialize)]
struct Trace {
    name: String,
    trusting_period: u64,
    trusted: Trusted,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
struct Trusted {
    height: u64,
    time: u64,
    next_validators: Vec<u64>,
}

#[derive(Deserialize)]
struct Step {
    height: u64,
    time: u64,
    validators: Vec<u64>,
    next_validators: Vec<u64>,
    signers: Vec<u64>,
    now: u64,
    verdict: String,
}

fn set_of(numbers: &[u64]) -> Option<ValidatorSet> {
    ValidatorSet::new(numbers.iter().map(|number| member(*number, 50)).collect()).ok()
}

/// Returns `None` if the step has no validators, which our encoding rejects.
fn light_block(step: &Step, parent: BlockId) -> Option<LightBlock> {
    let validators = set_of(&step.validators)?;
    // No verdict depends on an empty next set, so a validator from outside the trace stands for it.
    let next_validators = set_of(&step.next_validators).unwrap_or_else(|| set(999..1_000));
    let mut header = header(
        step.height,
        parent,
        [validators.root(), next_validators.root()],
    );
    header.time = TimestampMs::new(step.time);
    let signs = |number: &u64| key(*number).public_key();
    let mut certificate = certify(&header, 1, &validators, |member| {
        step.signers
            .iter()
            .any(|number| signs(number) == member.key)
    });
    if let Certificate::Quorum { signatures, .. } = &mut certificate {
        // A signer from outside the set has a signature, but no bit.
        for _ in step
            .signers
            .iter()
            .filter(|signer| !step.validators.contains(signer))
        {
            signatures.push(Signature::new([0; 64])).unwrap();
        }
    }
    Some(LightBlock {
        header,
        certificate,
        validators,
        next_validators,
    })
}

#[test]
fn verdicts_equal_those_of_the_model() {
    let traces: Vec<Trace> =
        serde_json::from_str(include_str!("../../testdata/outside/tendermint-rs.json")).unwrap();
    assert_eq!(
        (
            traces.len(),
            traces.iter().map(|trace| trace.steps.len()).sum()
        ),
        (41, 99)
    );
    for trace in traces {
        let options = Options {
            trusting_period: Some(DurationMs::new(trace.trusting_period)),
            clock_drift: DurationMs::new(0),
            ..options(0)
        };
        let mut trusted = TrustedState {
            genesis: GENESIS,
            height: Height::new(trace.trusted.height),
            block: BlockId::ZERO,
            time: TimestampMs::new(trace.trusted.time),
            next_validators: set_of(&trace.trusted.next_validators).unwrap(),
        };
        for (index, step) in trace.steps.iter().enumerate() {
            let block = light_block(step, trusted.block);
            let result = block
                .as_ref()
                .map(|block| verify_step(&trusted, block, &options, TimestampMs::new(step.now)));
            let verdict = match result {
                Some(Ok(())) => {
                    trusted = TrustedState::after(&block.unwrap());
                    "SUCCESS"
                }
                Some(Err(VerifyError::NotEnoughTrust { .. })) => "NOT_ENOUGH_TRUST",
                _ => "INVALID",
            };
            assert_eq!(
                verdict, step.verdict,
                "{}, step {index}: {result:?}",
                trace.name
            );
        }
    }
}
