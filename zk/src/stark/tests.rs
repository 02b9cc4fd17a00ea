//! Tests of progress reports and cancellation.

use std::cell::RefCell;
use std::ops::ControlFlow;

use pyralog_primitives::{Height, LeafIndex, TimestampMs};

use super::append::{self, LogHead, Record, Sequence};
use super::linkage::{self, ChainPoint, Header};
use super::samples::Samples;
use crate::progress::{Cancelled, ProgressCallback, Step};

const STEPS: [Step; 6] = [
    Step::Checked,
    Step::WitnessGenerated,
    Step::Committed,
    Step::Evaluated,
    Step::Composed,
    Step::Proved,
];

fn record() -> Record {
    Record {
        sequence: Sequence::new(1),
        amounts: [2, 3],
        content: Samples::new(1).digest(),
    }
}

/// Returns the steps that are reported if the caller cancels after `last`.
fn steps_until(last: Step, prove: impl FnOnce(&ProgressCallback<'_>)) -> Vec<Step> {
    let heard = RefCell::new(Vec::new());
    prove(&|step| {
        heard.borrow_mut().push(step);
        if step == last {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    });
    heard.into_inner()
}

#[test]
fn proof_can_be_cancelled_after_each_step() {
    for (index, last) in STEPS.into_iter().enumerate() {
        let heard = steps_until(last, |watch| {
            let proved = append::prove_with_progress(&LogHead::EMPTY, &[record()], watch);
            let called_off = append::ProveError::Cancelled(Cancelled);
            assert_eq!(proved, Err(called_off), "{last:?}");
        });
        assert_eq!(heard, STEPS[..=index]);
    }
}

#[test]
fn linkage_and_inclusion_proofs_can_be_cancelled() {
    let mut samples = Samples::new(2);
    let from = ChainPoint::new(samples.digest(), Height::new(1), TimestampMs::new(1)).unwrap();
    let (state, set) = (samples.digest(), samples.digest());
    let header = |time| Header {
        state,
        time: TimestampMs::new(time),
        validator_set: set,
    };
    let heard = steps_until(Step::Evaluated, |watch| {
        let proved = linkage::prove_with_progress(&from, &[2, 3].map(header), watch);
        let called_off = linkage::ProveError::Cancelled(Cancelled);
        assert_eq!(proved, Err(called_off));
    });
    assert_eq!(heard, STEPS[..4]);
    let path: Vec<_> = (0..16).map(|_| samples.digest()).collect();
    let claim = |root| super::Inclusion::new(root, state, LeafIndex::new(5), 16).unwrap();
    let root = super::compute_root(&claim(state), &path).unwrap();
    let heard = steps_until(Step::Committed, |watch| {
        let proved = super::prove_with_progress(&claim(root), &path, watch);
        assert_eq!(proved, Err(super::ProveError::Cancelled(Cancelled)));
    });
    assert_eq!(heard, STEPS[..3]);
}
