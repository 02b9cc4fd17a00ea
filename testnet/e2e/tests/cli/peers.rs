//! Administration of peers.

use serde_json::json;

use crate::fake_node::{FakeNode, Reply};
use crate::shell::Shell;

const PEER: &str = "5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c5f0c";

/// Starts a node that requires this token.
fn start_node(token: &'static str) -> FakeNode {
    FakeNode::start(move |call| {
        let expected = format!("Bearer {token}");
        assert_eq!(call.authorization, Some(expected), "{}", call.method);
        Reply::Result(match call.method.as_str() {
            "pyralog_unbanPeer" => json!(true),
            _ => json!(null),
        })
    })
}

#[test]
fn admin_token_is_read_from_the_home_directory() {
    let (shell, node) = (Shell::new(), start_node("abc"));
    std::fs::create_dir_all(shell.path("home")).unwrap();
    shell.write("home/admin-token", "abc\n");
    let address = format!("{PEER}@203.0.113.7:26656");
    for args in [["ban", PEER], ["unban", PEER], ["add", &address]] {
        let args = [&["node", "peers"], &args[..], &["--node", &node.url]].concat();
        shell.run(&args).data();
    }
}

#[test]
fn admin_token_is_read_from_a_named_file() {
    let (shell, node) = (Shell::new(), start_node("def"));
    shell.write("token", "def");
    let run = shell.run(&[
        "node",
        "peers",
        "unban",
        PEER,
        "--admin-token-file",
        "token",
        "--node",
        &node.url,
    ]);
    run.data();
}

#[test]
fn missing_admin_token_is_reported_with_the_path() {
    let shell = Shell::new();
    let run = shell.run(&["node", "peers", "unban", PEER]);
    run.assert_error(74, "home/admin-token: No such file");
    run.assert_error(74, "--admin-token-file FILE");
}
