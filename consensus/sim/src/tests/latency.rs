//! Latency of the engines in message delays, without faults except crashes.

use pyralog_kit::scaled;
use pyralog_primitives::{BlockCount, Height, Round};

use super::protocols::{PBFT, RAFT, TENDERMINT, VOTE_TIMEOUT_MILLIS};
use crate::{Options, Outcome, Protocol, Seed, Simulation, Span};

const DELAY: Span = Span::from_millis(20);
const VOTE_TIMEOUT: Span = Span::from_millis(VOTE_TIMEOUT_MILLIS);

fn run<P: Protocol>(protocol: &P, validators: usize, crashed: usize, seed: u64) -> Outcome {
    let mut options = Options::no_faults(validators, crashed, DELAY, Seed::new(seed));
    if validators >= 64 {
        // Each height takes a second.
        options.heights = BlockCount::new(scaled(2, options.heights.get()));
    }
    match Simulation::new(protocol, options).run() {
        Ok(outcome) => outcome,
        Err(violation) => panic!("{violation}"),
    }
}

fn check_three_delays<P: Protocol>(protocol: &P) {
    for validators in [4, 16, 64, 100] {
        let outcome = run(protocol, validators, 0, 1);
        let expected = Span::new(3 * DELAY.get());
        for finality in &outcome.block_latencies {
            assert_eq!(finality.since_built, expected, "{validators}: {finality:?}");
        }
    }
}

/// Formats a duration in message delays with one decimal.
fn format_delays(span: Span) -> String {
    let tenths = 10 * span.get() / DELAY.get();
    format!("{}.{}", tenths / 10, tenths % 10)
}

/// Runs networks in which almost a third of the validators is crashed. A block takes three
/// delays, plus `more` delays and the propose timeout for each crashed proposer. Without the
/// propose timeouts, it takes at most five delays plus a vote timeout for each crashed proposer.
fn check_crashed_third<P: Protocol>(protocol: &P, more: u64) {
    let mut late_count = 0;
    let sizes = [(4, 1, 20), (16, 5, 10), (64, 21, 2), (100, 33, 1)];
    for (validators, crashed, seeds) in sizes {
        let (mut spans, mut late) = (Vec::new(), 0);
        for seed in 0..seeds {
            for finality in run(protocol, validators, crashed, seed).block_latencies {
                let span = finality.without_timeouts();
                let most = 3 + more * u64::from(finality.round.get());
                assert!(span.get() <= most * DELAY.get(), "{finality:?}");
                let votes = VOTE_TIMEOUT.get() * u64::from(finality.round.get());
                assert!(span.get() <= 5 * DELAY.get() + votes, "{finality:?}");
                late += u64::from(finality.round > Round::FIRST);
                spans.push(span);
            }
        }
        spans.sort_unstable();
        let at = |permille: usize| spans[(spans.len() - 1) * permille / 1000];
        println!(
            "{}, {validators} validators, {crashed} crashed: p50 {} p99 {} most {} delays, {late} \
             of {} after a timeout",
            protocol.name(),
            format_delays(at(500)),
            format_delays(at(990)),
            format_delays(at(1000)),
            spans.len()
        );
        late_count += late;
    }
    assert!(late_count > 0, "no crashed validator was a proposer");
}

#[test]
fn pbft_finalizes_a_block_after_three_delays() {
    check_three_delays(&PBFT);
}

#[test]
fn pbft_takes_one_more_delay_per_crashed_primary() {
    check_crashed_third(&PBFT, 1);
}

#[test]
fn tendermint_finalizes_a_block_after_three_delays() {
    check_three_delays(&TENDERMINT);
}

#[test]
fn tendermint_takes_two_more_delays_per_crashed_proposer() {
    // The two delays are the nil prevotes and precommits. The vote timeout does not apply.
    check_crashed_third(&TENDERMINT, 2);
}

#[test]
fn raft_finalizes_a_block_after_two_delays() {
    for validators in [5, 15] {
        let latencies = run(&RAFT, validators, 0, 1).block_latencies;
        assert!(!latencies.is_empty());
        for finality in latencies {
            assert_eq!(finality.since_built, DELAY.times(2), "{finality:?}");
        }
    }
}

#[test]
fn raft_elects_a_leader_once_if_a_minority_is_crashed() {
    let mut election_count = 0;
    for (validators, crashed) in [(3, 1), (5, 2)] {
        for seed in 0..20 {
            for finality in run(&RAFT, validators, crashed, seed).block_latencies {
                let is_elected = finality.round > Round::FIRST;
                assert!(
                    !is_elected || finality.height == Height::FIRST,
                    "{finality:?}"
                );
                election_count += u64::from(is_elected);
            }
        }
    }
    assert!(election_count > 0, "no crashed validator was the leader");
}
