//! Roles of the members of a cluster, and the tokens that admit them.

use std::ops::Range;
use std::thread;

use crate::cluster::{Cluster, unused_addresses};
use crate::shell::{database_args, words};

#[test]
fn tokens_admit_only_their_role_to_their_cluster() {
    let cluster = Cluster::start(1);
    let shell = cluster.shell();
    let run = |line: &str| shell.run(&words(line));
    let node = |line: &str| shell.run_node(line);
    let token = run("cluster token all/member-1 obelisk").stdout;
    shell.write("token", &token);
    let status: serde_json::Value =
        serde_json::from_str(&run("cluster status all/member-1 --output json").stdout).unwrap();
    let address = status["members"][0]["peer_address"].as_str().unwrap();
    let join = |dir: &str, file: &str| {
        let own = unused_addresses(2);
        node(&format!(
            "{} --join {address} --token-file {file} --member {},{}",
            database_args(dir),
            own[0],
            own[1]
        ))
    };
    join("new", "token").assert_error(1, "is for obelisk members only");
    join("all", "token").assert_error(78, "name the directory of a single member");
    let in_use = format!(
        "{} --join {address} --token-file token --member {address},{address}",
        database_args("new")
    );
    node(&in_use).assert_error(1, "cannot listen on");
    let other = unused_addresses(2);
    assert_eq!(
        run(&format!(
            "cluster create idle --member {},{}",
            other[0], other[1]
        ))
        .code,
        0
    );
    join("idle/member-1", "token").assert_error(2, "member 1 has joined with --member");
    node("--role obelisk --data-dir other --with-unused-ports")
        .assert_error(2, "other belongs to no cluster yet");
    // Its first attempt to join has failed, so it must not become a database of its own.
    node(&database_args("new")).assert_error(2, "new belongs to no cluster yet");
    std::fs::create_dir_all(shell.path("own/rows")).unwrap();
    join("own", "token").assert_error(2, "has a database of its own");
    node(&format!("--role pyramid,obelisk --data-dir both --with-unused-ports --join {address} --token-file token")).assert_error(2, "a token admits one role");
    shell.write("truncated", &token[..40]);
    join("new", "truncated").assert_error(78, "truncated: not a join token");

    // The secret of the token comes first, and the key of the member last.
    let replace = |range: Range<usize>| {
        let mut forged = token.clone();
        forged.replace_range(range.clone(), &"5".repeat(range.len()));
        forged
    };
    shell.write("unknown", &replace(20..40));
    shell.write("foreign", &replace(token.len() - 21..token.len() - 1));
    thread::scope(|scope| {
        scope.spawn(|| join("a", "unknown").assert_error(1, "rejected the join token"));
        join("b", "foreign").assert_error(1, "cannot reach the token's cluster");
    });
    assert_eq!(run("cluster revoke-tokens all/member-1").code, 0);
    // Before, the error named the role of the token.
    join("c", "token").assert_error(1, "rejected the join token");
    assert_eq!(run("cluster status all/member-1").stdout.lines().count(), 3);
}
