//! Files for Prometheus and Grafana, and `pyralog node top`.

use std::process::Command;

use pyralog_testnet::{NodeCommand, NodeProcess, Sandbox, program_path};

use crate::wire::get;

const ALERTS: &str = include_str!("../../../../packaging/monitoring/alerts.yml");
const ALERT_TESTS: &str = include_str!("../../../../packaging/monitoring/alerts.test.yml");
const DASHBOARD: &str = include_str!("../../../../packaging/monitoring/dashboard.json");
const GUIDE: &str = include_str!("../../../../docs/src/run/monitoring.md");

/// Returns the value of a metric without labels.
pub(crate) async fn metric(node: &NodeProcess, name: &str) -> u64 {
    let text = get(node.metrics(), "/metrics").await.body;
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
        .unwrap()
}

#[test]
fn dashboard_is_json() {
    serde_json::from_str::<serde_json::Value>(DASHBOARD).unwrap();
}

#[test]
fn each_alert_has_a_test_and_a_first_step() {
    let names: Vec<_> = ALERTS
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- alert: "))
        .collect();
    assert!(!names.is_empty());
    for name in names {
        assert!(
            ALERT_TESTS.contains(&format!("alertname: {name}\n")),
            "{name}"
        );
        assert!(GUIDE.contains(&format!("`{name}`")), "{name}");
    }
}

#[tokio::test]
async fn top_prints_one_screen_without_a_terminal() {
    let sandbox = Sandbox::new();
    let _node = NodeCommand::development(&sandbox).start().await.unwrap();
    let mut top = Command::new(program_path("pyralog"));
    let output = top
        .env_clear()
        .args(["node", "top"])
        .arg("--home")
        .arg(sandbox.home())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    for part in [
        "dev-local  solo  validator",
        "store ok",
        "development",
        "100.0 %",
    ] {
        assert!(text.contains(part), "{part}: {output:?}");
    }
}
