use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use pyralog_primitives::{Amount, ByteCount, DurationMs, Height, Round, VotingPower};

use super::*;

/// All exported metric families with their types.
const FAMILIES: &[(&str, &str)] = &[
    ("pyralog_build", "info"),
    ("pyralog_consensus_height", "gauge"),
    ("pyralog_consensus_rounds", "gauge"),
    ("pyralog_consensus_validators", "gauge"),
    ("pyralog_consensus_missing_validators_power", "gauge"),
    ("pyralog_consensus_block_interval_seconds", "histogram"),
    ("pyralog_consensus_total_txs", "gauge"),
    ("pyralog_consensus_block_size_bytes", "gauge"),
    (
        "pyralog_consensus_validator_consecutive_missed_blocks",
        "gauge",
    ),
    ("pyralog_consensus_validator_window_missed_blocks", "gauge"),
    (
        "pyralog_consensus_validator_window_missed_blocks_max",
        "gauge",
    ),
    ("pyralog_consensus_validator_jailed", "gauge"),
    ("pyralog_cluster_applied_index", "gauge"),
    ("pyralog_cluster_leader", "gauge"),
    ("pyralog_cluster_reachable_voters", "gauge"),
    ("pyralog_cluster_recovering", "gauge"),
    ("pyralog_cluster_voters", "gauge"),
    ("pyralog_consensus_signer_down", "gauge"),
    ("pyralog_consensus_sign_refusals", "counter"),
    ("pyralog_chain_execute_seconds", "histogram"),
    ("pyralog_chain_base_fee_units", "gauge"),
    ("pyralog_chain_burned_units", "gauge"),
    ("pyralog_store_commit_seconds", "histogram"),
    ("pyralog_store_free_bytes", "gauge"),
    ("pyralog_store_durable_height", "gauge"),
    ("pyralog_store_oldest_height", "gauge"),
    ("pyralog_mempool_size", "gauge"),
    ("pyralog_mempool_size_bytes", "gauge"),
    ("pyralog_mempool_waiting", "gauge"),
    ("pyralog_mempool_admitted", "counter"),
    ("pyralog_mempool_rejected", "counter"),
    ("pyralog_mempool_evicted", "counter"),
    ("pyralog_rpc_requests", "counter"),
    ("pyralog_rpc_request_seconds", "histogram"),
    ("pyralog_rpc_connections", "gauge"),
    ("pyralog_rpc_subscriptions", "gauge"),
    ("pyralog_rpc_shed", "counter"),
    ("pyralog_sql_statements", "counter"),
    ("pyralog_sql_statement_seconds", "histogram"),
    ("pyralog_sql_returned_rows", "counter"),
    ("pyralog_sql_commits", "counter"),
    ("pyralog_sql_deadlocks", "counter"),
    ("pyralog_sql_datafusion_queries", "counter"),
    ("pyralog_sql_sessions", "gauge"),
    ("pyralog_sql_open_transactions", "gauge"),
    ("pyralog_sql_lock_waiters", "gauge"),
    ("pyralog_sql_memory_bytes", "gauge"),
    ("pyralog_sql_column_cache_bytes", "gauge"),
    ("pyralog_sql_unanchored_records", "gauge"),
    ("pyralog_blocksync_syncing", "gauge"),
    ("pyralog_p2p_peers", "gauge"),
    ("pyralog_p2p_bans", "gauge"),
    #[cfg(target_os = "linux")]
    ("process_start_time_seconds", "gauge"),
    #[cfg(target_os = "linux")]
    ("process_resident_memory_bytes", "gauge"),
    #[cfg(target_os = "linux")]
    ("process_open_fds", "gauge"),
];

/// Valid second parts of a metric name, after `pyralog`.
const CRATES: &[&str] = &[
    "cluster",
    "consensus",
    "chain",
    "store",
    "mempool",
    "rpc",
    "sql",
    "blocksync",
    "p2p",
    "build",
];

const LABELS: &[&str] = &[
    "group", "version", "reason", "method", "outcome", "kind", "le",
];

/// A metric family in the text format.
#[derive(Debug, Default)]
struct MetricFamily {
    help: String,
    kind: String,
    samples: Vec<Sample>,
}

#[derive(Debug, PartialEq)]
struct Sample {
    name: String,
    labels: Vec<(String, String)>,
    value: f64,
}

/// Parses the text format strictly, line by line.
fn read(text: &str) -> BTreeMap<String, MetricFamily> {
    let mut families: BTreeMap<String, MetricFamily> = BTreeMap::new();
    let mut current = String::new();
    let body = text.strip_suffix("# EOF\n").expect("the end is marked");
    for line in body.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            let (name, help) = help.split_once(' ').expect("a name and its help");
            name.clone_into(&mut current);
            let family = MetricFamily {
                help: help.to_owned(),
                ..MetricFamily::default()
            };
            let before = families.insert(current.clone(), family);
            assert!(before.is_none(), "{name} comes twice");
        } else if let Some(kind) = line.strip_prefix("# TYPE ") {
            let (name, kind) = kind.split_once(' ').expect("a name and its type");
            assert_eq!(name, current, "the type follows the help");
            kind.clone_into(&mut families.get_mut(name).unwrap().kind);
        } else {
            let sample = read_sample(line);
            let family = families.get_mut(&current).expect("a family is open");
            let suffix = sample.name.strip_prefix(current.as_str());
            let suffix = suffix.unwrap_or_else(|| panic!("{line} is not of {current}"));
            let allowed: &[&str] = match family.kind.as_str() {
                "gauge" => &[""],
                "counter" => &["_total"],
                "info" => &["_info"],
                "histogram" => &["_sum", "_count", "_bucket"],
                other => panic!("{current} is a {other}"),
            };
            assert!(allowed.contains(&suffix), "{line}");
            assert!(!family.samples.contains(&sample), "{line} comes twice");
            family.samples.push(sample);
        }
    }
    families
}

fn read_sample(line: &str) -> Sample {
    let (series, value) = line.rsplit_once(' ').expect("a series and its value");
    let (name, labels) = match series.split_once('{') {
        Some((name, labels)) => {
            let labels = labels.strip_suffix('}').expect("labels end");
            (name, labels.split(',').map(read_label).collect())
        }
        None => (series, Vec::new()),
    };
    Sample {
        name: name.to_owned(),
        labels,
        value: value.parse().expect("a value is a number"),
    }
}

fn read_label(label: &str) -> (String, String) {
    let (name, value) = label.split_once('=').expect("a label has a value");
    let value = value.strip_prefix('"').and_then(|v| v.strip_suffix('"'));
    (
        name.to_owned(),
        value.expect("a value is quoted").to_owned(),
    )
}

/// Returns metrics with some recorded values.
fn sample_metrics() -> Metrics {
    let metrics = Metrics::new("1.2.3");
    metrics.consensus.set_height(Height::new(u64::MAX));
    metrics.consensus.set_round(Round::new(1));
    metrics.consensus.set_validators(4);
    metrics.consensus.set_missing_power(VotingPower::new(10));
    metrics
        .consensus
        .observe_block_interval(DurationMs::new(1_200));
    metrics.consensus.add_transactions(3);
    metrics.consensus.add_transactions(2);
    metrics.consensus.set_block_size(ByteCount::new(777));
    metrics.chain.observe_execution(Duration::from_micros(700));
    metrics.chain.set_base_fee(Amount::new(15));
    metrics.chain.set_burned(Amount::from_tokens(5));
    metrics.store.observe_commit(Duration::from_millis(3));
    metrics.store.observe_commit(Duration::from_secs(99));
    metrics.store.set_free(ByteCount::new(1 << 40));
    metrics.store.set_durable_height(Height::new(8));
    metrics.store.set_oldest_height(Height::new(2));
    metrics.cluster.set_progress("chain", true, 7);
    metrics.cluster.set_voters("chain", 3, 2);
    metrics.mempool.set_size(5);
    metrics.mempool.set_bytes(ByteCount::new(1_000));
    metrics.mempool.set_waiting(6);
    metrics.mempool.count_admitted();
    metrics.mempool.count_rejected("nonce_too_low");
    metrics.mempool.count_rejected("nonce_too_low");
    metrics.mempool.count_rejected("forged");
    metrics.mempool.count_evicted("expired");
    let took = Duration::from_millis(20);
    metrics.rpc.observe_request("status", "ok", took);
    metrics.rpc.observe_request("status", "ok", took);
    metrics.rpc.observe_request("status", "busy", took);
    metrics.rpc.count_shed("connections");
    let database = &metrics.database;
    database.observe_statement("query", "ok", took);
    database.observe_statement("query", "deadlock", took);
    database.add_returned_rows(12);
    database.count_commit();
    database.count_large_read();
    database.set_connections(3);
    database.set_transactions(2);
    database.set_waiting(1);
    database.set_memory(ByteCount::new(4_096));
    database.set_column_cache(ByteCount::new(8_192));
    database.set_unanchored(5);
    metrics.blocksync.set_syncing(true);
    metrics.p2p.set_peers(7);
    metrics.p2p.set_bans(2);
    metrics
}

fn value(families: &BTreeMap<String, MetricFamily>, series: &str) -> f64 {
    let wanted = read_sample(&format!("{series} 0"));
    let samples = families.values().flat_map(|family| &family.samples);
    let mut found = samples.filter(|s| (&s.name, &s.labels) == (&wanted.name, &wanted.labels));
    let sample = found.next().unwrap_or_else(|| panic!("no {series}"));
    sample.value
}

#[test]
fn dashboard_and_alerts_use_only_exported_series() {
    let families = read(&sample_metrics().encode());
    let samples = families.values().flat_map(|family| &family.samples);
    let series: BTreeSet<&str> = samples.map(|sample| sample.name.as_str()).collect();
    for file in [
        include_str!("../../../../packaging/monitoring/alerts.yml"),
        include_str!("../../../../packaging/monitoring/dashboard.json"),
    ] {
        let words = file.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let used: Vec<_> = words
            .filter(|word| word.starts_with("pyralog_") || word.starts_with("process_"))
            .collect();
        let unknown: Vec<_> = used
            .iter()
            .filter(|name| !series.contains(**name))
            .collect();
        assert!(used.len() > 10 && unknown.is_empty(), "{unknown:?}");
    }
}

#[test]
fn missed_blocks_are_counted_until_the_next_own_vote() {
    let metrics = Metrics::new("0");
    for (is_missed, expected) in [(true, 1), (true, 2), (false, 0), (true, 1)] {
        metrics.consensus.observe_own_vote(is_missed);
        let line = format!("pyralog_consensus_validator_consecutive_missed_blocks {expected}\n");
        assert!(metrics.encode().contains(&line));
    }
}

#[test]
fn exported_families_match_the_list() {
    let families = read(&sample_metrics().encode());
    let found: BTreeSet<(&str, &str)> = families
        .iter()
        .map(|(name, family)| (name.as_str(), family.kind.as_str()))
        .collect();
    assert_eq!(found, FAMILIES.iter().copied().collect());
    for (name, family) in &families {
        assert!(family.help.len() > 10, "{name} says what it is");
        assert!(family.help.ends_with('.') && !family.help.ends_with(".."));
        assert!(!family.samples.is_empty(), "{name} has a value");
    }
}

#[test]
fn names_and_labels_follow_the_convention() {
    let is_word = |word: &str| {
        !word.is_empty()
            && word
                .bytes()
                .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
    };
    for (name, family) in read(&sample_metrics().encode()) {
        let mut words = name.split('_');
        assert!(name.split('_').all(is_word), "{name}");
        match words.next() {
            Some("pyralog") => {
                let of = words.next().expect("a name says whose it is");
                assert!(CRATES.contains(&of), "{name}");
            }
            first => assert_eq!(first, Some("process"), "{name}"),
        }
        if family.kind == "histogram" {
            assert!(name.ends_with("_seconds"), "{name} has a base unit");
        }
        for (label, _) in family.samples.iter().flat_map(|sample| &sample.labels) {
            assert!(LABELS.contains(&label.as_str()), "{name} by {label}");
        }
    }
}

#[test]
fn recorded_values_are_exported() {
    let metrics = sample_metrics();
    // Stays open until the end of the test.
    let _open = (
        metrics.rpc.track_connection(),
        metrics.rpc.track_connection(),
    );
    drop(metrics.rpc.track_connection());
    let _subscription = metrics.rpc.track_subscription();
    let text = metrics.encode();
    // Exact, where a float would round.
    assert!(text.contains("pyralog_consensus_height 18446744073709551615\n"));
    let families = read(&text);
    for (series, expected) in [
        ("pyralog_build_info{version=\"1.2.3\"}", 1.0),
        ("pyralog_consensus_rounds", 1.0),
        ("pyralog_consensus_validators", 4.0),
        ("pyralog_consensus_missing_validators_power", 10.0),
        ("pyralog_consensus_block_interval_seconds_sum", 1.2),
        ("pyralog_consensus_total_txs", 5.0),
        ("pyralog_consensus_block_size_bytes", 777.0),
        ("pyralog_chain_execute_seconds_count", 1.0),
        ("pyralog_chain_base_fee_units", 15.0),
        ("pyralog_chain_burned_units", 5e9),
        ("pyralog_store_commit_seconds_count", 2.0),
        ("pyralog_store_free_bytes", 1_099_511_627_776.0),
        ("pyralog_store_durable_height", 8.0),
        ("pyralog_store_oldest_height", 2.0),
        ("pyralog_mempool_size", 5.0),
        ("pyralog_mempool_size_bytes", 1_000.0),
        ("pyralog_mempool_waiting", 6.0),
        ("pyralog_mempool_admitted_total", 1.0),
        (
            "pyralog_mempool_rejected_total{reason=\"nonce_too_low\"}",
            2.0,
        ),
        ("pyralog_mempool_rejected_total{reason=\"forged\"}", 1.0),
        ("pyralog_mempool_evicted_total{reason=\"expired\"}", 1.0),
        (
            "pyralog_rpc_requests_total{method=\"status\",outcome=\"ok\"}",
            2.0,
        ),
        ("pyralog_rpc_request_seconds_count{method=\"status\"}", 3.0),
        ("pyralog_rpc_connections", 2.0),
        ("pyralog_rpc_subscriptions", 1.0),
        ("pyralog_p2p_peers", 7.0),
        ("pyralog_p2p_bans", 2.0),
        ("pyralog_rpc_shed_total{reason=\"connections\"}", 1.0),
        (
            "pyralog_sql_statements_total{kind=\"query\",outcome=\"deadlock\"}",
            1.0,
        ),
        ("pyralog_sql_statement_seconds_count{kind=\"query\"}", 2.0),
        ("pyralog_sql_returned_rows_total", 12.0),
        ("pyralog_sql_commits_total", 1.0),
        ("pyralog_sql_deadlocks_total", 1.0),
        ("pyralog_sql_datafusion_queries_total", 1.0),
        ("pyralog_sql_sessions", 3.0),
        ("pyralog_sql_open_transactions", 2.0),
        ("pyralog_sql_lock_waiters", 1.0),
        ("pyralog_sql_memory_bytes", 4_096.0),
        ("pyralog_sql_column_cache_bytes", 8_192.0),
        ("pyralog_sql_unanchored_records", 5.0),
        ("pyralog_blocksync_syncing", 1.0),
    ] {
        let shown = value(&families, series);
        assert!((shown - expected).abs() < 1e-9, "{series} is {shown}");
    }
}

#[test]
fn histogram_buckets_are_cumulative() {
    for (name, family) in read(&sample_metrics().encode()) {
        if family.kind != "histogram" {
            continue;
        }
        let bucket = format!("{name}_bucket");
        let buckets: Vec<&Sample> = family.samples.iter().filter(|s| s.name == bucket).collect();
        let counts: Vec<f64> = buckets.iter().map(|sample| sample.value).collect();
        assert!(counts.is_sorted(), "{name}: {counts:?}");
        let last = buckets.last().expect("a histogram has buckets");
        assert!(last.labels.contains(&("le".to_owned(), "+Inf".to_owned())));
        let count = family
            .samples
            .iter()
            .find(|s| s.name == format!("{name}_count"));
        assert_eq!(count.map(|sample| sample.value), Some(last.value), "{name}");
    }
}

#[test]
fn open_connections_are_counted_until_dropped() {
    let metrics = Metrics::new("0");
    let connections = || value(&read(&metrics.encode()), "pyralog_rpc_connections");
    let open: Vec<GaugeGuard> = (0..3).map(|_| metrics.rpc.track_connection()).collect();
    assert!((connections() - 3.0).abs() < f64::EPSILON);
    drop(open);
    assert!(connections().abs() < f64::EPSILON);
}
