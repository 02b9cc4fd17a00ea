//! Roles of members, and the tokens that admit them.

use std::ops::Range;
use std::thread;

use crate::cluster::{Cluster, run_sql, unused_addresses};
use crate::multisite::wait_until;
use crate::shell::{Shell, database_args, words};

#[test]
fn node_that_cannot_be_a_member_refuses_to_grow_and_goes_on() {
    let (shell, address) = (Shell::new(), unused_addresses(1)[0]);
    let _node = shell.start_node(
        "node.log",
        &format!("{} --set database.listen={address}", database_args("db")),
    );
    run_sql(
        &shell,
        address.port(),
        "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1); UPDATE t SET v = 2",
    );
    shell
        .run(&words(&format!("cluster token --address {address}")))
        .assert_error(1, "cannot listen on");
    assert!(!shell.path("db/cluster.toml").exists());
    assert_eq!(run_sql(&shell, address.port(), "SELECT v FROM t"), "v\n2\n");
}

#[test]
fn tokens_admit_only_their_role_to_their_cluster() {
    let cluster = Cluster::start(1);
    let shell = cluster.shell();
    let run = |line: &str| shell.run(&words(line));
    let [token, obelisk] = ["", "--obelisk"].map(|role| {
        run(&format!("cluster token --data-dir all/member-1 {role}"))
            .stdout
            .trim()
            .to_owned()
    });
    let join =
        |dir: &str, token: &str| shell.run_node(&format!("{} --join {token}", database_args(dir)));
    join("new", &obelisk).assert_error(2, "admits a member with --role obelisk");
    join("all", &token).assert_error(78, "name the directory of a single member");
    let in_use = format!("127.0.0.1:{}", cluster.ports[0]);
    cluster.sql(0, "SELECT 1");
    join("new", &format!("{token} --member {in_use},{in_use}")).assert_error(1, "cannot listen on");
    let other = unused_addresses(2);
    assert_eq!(
        run(&format!(
            "cluster create idle --member {},{}",
            other[0], other[1]
        ))
        .code,
        0
    );
    join("idle/member-1", &format!("{token} --member a:1,a:2"))
        .assert_error(2, "member 1 has joined with --member");
    shell
        .run_node("--role obelisk --data-dir other --with-unused-ports")
        .assert_error(2, "other belongs to no cluster yet");
    // An attempt to join was interrupted, so it must not become a database of its own.
    shell.write("new/joining.key", &"5".repeat(64));
    shell
        .run_node(&database_args("new"))
        .assert_error(2, "new belongs to no cluster yet");
    std::fs::create_dir_all(shell.path("own/rows")).unwrap();
    join("own", &token).assert_error(2, "has data of its own");
    shell
        .run_node(&format!("--role network --dev --join {token}"))
        .assert_error(2, "admits a member with --role pyramid,");
    shell.write("truncated", &token[..40]);
    join("new", "truncated").assert_error(78, "not a join token");

    // The secret of the token comes first, and the key of the member last.
    let replace = |range: Range<usize>| {
        let mut forged = token.clone();
        forged.replace_range(range.clone(), &"5".repeat(range.len()));
        forged
    };
    thread::scope(|scope| {
        scope.spawn(|| join("a", &replace(20..40)).assert_error(1, "rejected the join token"));
        join("b", &replace(token.len() - 20..token.len()))
            .assert_error(1, "cannot reach the token's cluster");
    });
    assert_eq!(run("cluster revoke-tokens --data-dir all/member-1").code, 0);
    join("c", &token).assert_error(1, "rejected the join token");
    assert!(["a", "b", "c"].iter().all(|dir| !shell.path(dir).exists()));
    assert_eq!(
        run("cluster status --data-dir all/member-1")
            .stdout
            .lines()
            .count(),
        3
    );
}

#[test]
fn database_takes_its_ids_from_an_obelisk_member_while_one_responds() {
    let cluster = Cluster::start(3);
    let shell = cluster.shell();
    let worker = |member| cluster.sql(member, "SELECT (scarab_id() / 8192) % 1024 AS worker");
    assert_eq!(worker(1), "worker\n2\n");
    let token = shell
        .run(&words("cluster token --obelisk --data-dir all/member-1"))
        .stdout;
    let obelisk = shell.start_node(
        "obelisk.log",
        &format!("--data-dir obelisk --with-unused-ports --join {token}"),
    );
    let status = || {
        shell
            .run(&words("cluster status --data-dir obelisk"))
            .stdout
    };
    wait_until(
        || status().contains(" obelisk\n") && worker(1) == "worker\n4\n",
        || status() + &shell.read("obelisk.log"),
    );
    assert!(!shell.path("obelisk/keeper.key").exists() && !shell.path("obelisk/rows").exists());

    cluster.sql(
        1,
        "CREATE TABLE t (id bigint PRIMARY KEY DEFAULT scarab_id(), n int)",
    );
    let insert = "INSERT INTO t (n) SELECT generate_series(1, 10000)";
    cluster.sql(1, insert);
    assert_eq!(cluster.sql(2, "SELECT count(*) FROM (SELECT n, row_number() OVER (ORDER BY id) AS r FROM t) s WHERE n <> r"), "count\n0\n");
    drop(obelisk);
    cluster.sql(2, insert);
    assert_eq!(cluster.sql(0, "SELECT count(*) FROM t"), "count\n20000\n");
    assert_eq!(worker(2), "worker\n3\n");
    assert_eq!(
        shell
            .run(&words("cluster remove 4 --data-dir all/member-1"))
            .code,
        0
    );
}
