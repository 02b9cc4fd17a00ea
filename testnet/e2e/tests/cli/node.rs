//! Selecting a node, and errors if it is unreachable.

use std::fs;
use std::sync::Arc;

use pyralog_api::{GenesisView, RpcError, RpcErrorKind};
use pyralog_genesis::Genesis;

use crate::chain::Chain;
use crate::fake_node::{FakeNode, Reply, UnreachableNode, start_chain_node};
use crate::shell::{Run, Shell};

const ID: &str = "0000000000000000000000000000000000000000000000000000000000000000";

#[test]
fn each_command_reports_an_unreachable_node() {
    let (shell, nobody) = (Shell::new(), UnreachableNode::new());
    let url = &nobody.url;
    let sentence = format!(
        "cannot reach a node at {url} (connection refused); start one with `pyralog-node --dev`, \
         or pass --node URL\n"
    );
    for line in [
        "node status",
        "node wait --timeout 0s",
        "query events",
        "network genesis fetch",
        "tx transfer dev-1 5 --from dev-0",
        "tx put com.example key value --from dev-0 --dry-run",
        &format!("tx status {ID}"),
        &format!("tx wait {ID}"),
        "query account dev-0",
        "query entry com.example key",
        "query entries com.example",
        "query journal audit",
        "query journal-entry audit 0",
        &format!("query notarization {ID}"),
        "query missed-blocks dev-0",
        "query block",
        &format!("query receipt {ID}"),
        "query validators",
        "prove account dev-0 -o a.proof",
        "prove missed-blocks dev-0 -o a.proof",
    ] {
        let args: Vec<&str> = line.split(' ').collect();
        let run = shell.run(&[&args[..], &["--node", url]].concat());
        run.assert_error(69, &sentence);
    }
    assert!(!shell.path("a.proof").exists());
}

#[test]
fn node_url_comes_from_flag_variable_or_endpoint_file() {
    let chain = Arc::new(Chain::solo("my-net"));
    let node = start_chain_node(chain, |_| None);
    let shell = Shell::new();
    let shows = |run: Run| {
        assert!(
            run.data().contains(&format!("node        {}\n", node.url)),
            "{run:?}"
        );
        assert!(run.data().contains("chain id    my-net\n"), "{run:?}");
    };
    shows(shell.run(&["node", "status", "--node", &node.url]));
    let web_socket = node.url.replace("http", "ws");
    shows(shell.run(&["node", "status", "--node", &web_socket]));
    let variable = |value: &str| {
        Run::execute(
            shell
                .command(&["node", "status"])
                .env("PYRALOG_NODE", value),
            "",
        )
    };
    shows(variable(&node.url));
    fs::create_dir_all(shell.path("home")).unwrap();
    shell.write("home/endpoint", &format!("{}\n", node.url));
    shows(shell.run(&["node", "status"]));

    let nobody = UnreachableNode::new();
    let sentence = "pass --node URL. The current URL comes from PYRALOG_NODE\n";
    variable(&nobody.url).assert_error(69, sentence);
    variable("localhost").assert_error(2, "invalid node URL in PYRALOG_NODE: expected an http");
    shell.write("home/endpoint", &nobody.url);
    shell
        .run(&["node", "status"])
        .assert_error(69, "home/endpoint\n");
    shell.write("home/endpoint", "\u{1}\u{2}");
    shell
        .run(&["node", "status"])
        .assert_error(74, "home/endpoint: expected an http");
}

#[test]
fn node_errors_are_shown_with_retry_hint() {
    let answers = |failure: RpcError| {
        let node = FakeNode::start(move |_| Reply::RpcError(failure.clone()));
        Shell::new().run(&["query", "block", "9", "--node", &node.url])
    };
    let early = RpcError::transient(
        RpcErrorKind::NotCommitted,
        "not_committed",
        "block 9 is not there yet",
    );
    answers(early).assert_error(1, "error: block 9 is not there yet; try again\n");
    let pruned = RpcError::new(RpcErrorKind::Pruned, "pruned", "block 9 \u{1b}[2Jis pruned");
    answers(pruned).assert_error(1, "error: block 9 \u{fffd}[2Jis pruned\n");
    let other = RpcError::new(RpcErrorKind::MethodNotFound, "unknown", "Method not found");
    let sentence = "is not a Pyralog node of a compatible version (Method not found)";
    answers(other).assert_error(69, sentence);
}

#[test]
fn server_that_is_not_a_node_is_reported() {
    let stranger = FakeNode::start(|_| Reply::of("hello"));
    let run = Shell::new().run(&["node", "status", "--node", &stranger.url]);
    run.assert_error(69, "is not a Pyralog node of a compatible version");
}

#[test]
fn wait_api_ends_when_the_node_responds() {
    let mut early = 3;
    let node = start_chain_node(Arc::new(Chain::solo("my-net")), move |_| {
        early -= 1;
        (early >= 0).then_some(Reply::HangUp)
    });
    let run = Shell::new().run(&["node", "wait", "--node", &node.url, "--output", "json"]);
    assert_eq!(run.json()["chain_id"], "my-net");
    assert_eq!(node.request_params("pyralog_status").len(), 4);
}

#[test]
fn fetched_genesis_must_match_the_reported_hash() {
    let chain = Arc::new(Chain::solo("my-net"));
    let node = start_chain_node(Arc::clone(&chain), |_| None);
    let shell = Shell::new();
    let fetch = [
        "network", "genesis", "fetch", "net.toml", "--node", &node.url,
    ];
    let run = shell.run(&fetch);
    assert_eq!((run.code, run.stdout.as_str()), (0, ""), "{run:?}");
    assert!(
        run.stderr.contains(&chain.genesis.hash().to_string()),
        "{run:?}"
    );
    assert_eq!(
        Genesis::parse(&shell.read("net.toml")).unwrap(),
        chain.genesis
    );
    shell.run(&fetch).assert_error(1, "net.toml exists");
    let forced = shell.run(&[&fetch[..], &["--force"]].concat());
    assert_eq!(forced.code, 0, "{forced:?}");
    let printed = shell.run(&["network", "genesis", "fetch", "--node", &node.url]);
    assert_eq!((printed.code, &printed.stdout), (0, &chain.document));

    let (other, named) = (Chain::solo("other-net"), chain.genesis.hash());
    let liar = FakeNode::start(move |_| {
        Reply::of(GenesisView {
            hash: named,
            chain_id: "my-net".to_owned(),
            document: other.document.clone(),
        })
    });
    let run = shell.run(&[
        "network", "genesis", "fetch", "lie.toml", "--node", &liar.url,
    ]);
    run.assert_error(1, "is inconsistent");
    assert!(!shell.path("lie.toml").exists());
}
