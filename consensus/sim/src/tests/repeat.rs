//! Tests that a run is a function of its options.

use pyralog_kit::scaled;

use super::protocols::{PBFT, RAFT, TENDERMINT};
use crate::{FaultChoice, Options, Protocol, Seed, Simulation, Span};

fn all_kinds_of_options() -> Vec<Options> {
    let seeds = || (0..scaled(2, 5)).map(Seed::new);
    let mut list: Vec<Options> = seeds().map(|seed| Options::chaos(4, seed)).collect();
    list.extend(seeds().map(|seed| Options::twins(4, 1, seed)));
    list.push(Options::no_faults(
        4,
        1,
        Span::from_millis(10),
        Seed::new(1),
    ));
    list
}

#[test]
fn equal_options_give_equal_traces() {
    check_same_trace(&PBFT, all_kinds_of_options());
    check_same_trace(&TENDERMINT, all_kinds_of_options());
    // Raft does not tolerate twins.
    check_same_trace(
        &RAFT,
        (0..scaled(2, 5)).map(|seed| Options::chaos(5, Seed::new(seed))),
    );
}

fn check_same_trace<P: Protocol>(protocol: &P, runs: impl IntoIterator<Item = Options>) {
    for options in runs {
        let simulation = Simulation::new(protocol, options);
        let mut lines = 0;
        let first = simulation.run().unwrap();
        let again = simulation.run_with_trace(&mut |_| lines += 1).unwrap();
        assert_eq!(first.trace_hash, again.trace_hash);
        assert_eq!(first.coverage, again.coverage);
        assert!(first.events > 200 && lines > 200);
    }
}

#[test]
fn different_seeds_and_faults_give_different_traces() {
    let run = |options| Simulation::new(&PBFT, options).run().unwrap().trace_hash;
    let one = Options::chaos(4, Seed::new(1));
    let without = Options {
        faults: FaultChoice::Indexes(Vec::new()),
        ..one.clone()
    };
    let hashes = [run(one), run(without), run(Options::chaos(4, Seed::new(2)))];
    assert!(hashes[0] != hashes[1] && hashes[0] != hashes[2]);
}

#[test]
fn trace_lists_received_messages() {
    let options = Options::no_faults(4, 0, Span::from_millis(10), Seed::new(1));
    let mut lines = Vec::new();
    let reader = &mut |line: &str| lines.push(line.to_owned());
    Simulation::new(&PBFT, options)
        .run_with_trace(reader)
        .unwrap();
    let has = |words: &str| lines.iter().any(|line| line.contains(words));
    assert!(
        has("       10.000 ms  v0 ◀ v") && has("  proposal h1 r0 "),
        "{lines:?}"
    );
    assert!(has("prevote h3 r0 ") && has(" ■ final h7 r0 "));
}
