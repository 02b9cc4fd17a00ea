//! A database without a network, and `pyralog-node data`.

use std::os::unix::fs::MetadataExt as _;

use pyralog_kv::Options;
use pyralog_pyramid::Pyramid;

use crate::cluster::{Cluster, run_sql, unused_addresses};
use crate::multisite::wait_until;
use crate::shell::{Shell, database_args, words};

#[test]
fn database_is_shown_verified_copied_and_restored() {
    let shell = Shell::new();
    let pyramid = Pyramid::open(&shell.path("db/rows"), Options::default()).unwrap();
    pyramid.create_partition().unwrap();
    let cluster = pyramid.cluster().to_string();
    let busy = shell.run_node("data status db");
    assert_eq!(busy.code, 73, "{busy:?}");
    drop(pyramid);
    let status = shell.run_node("data status db");
    assert_eq!(status.code, 0, "{status:?}");
    assert!(status.stdout.contains(&cluster), "{status:?}");
    let verified = shell.run_node("data verify db");
    assert!(
        verified.stdout.contains("version               0"),
        "{verified:?}"
    );
    for (verb, from, to) in [("backup", "db", "copy"), ("restore", "copy", "new")] {
        let copied = shell.run_node(&format!("data {verb} {from} {to}"));
        assert_eq!(copied.code, 0, "{copied:?}");
        assert_eq!(std::fs::metadata(shell.path(to)).unwrap().mode() & 0o77, 0);
        let again = shell.run_node(&format!("data {verb} {from} {to}"));
        assert_eq!(again.code, 1, "{again:?}");
        assert!(again.stderr.contains("exists already"), "{again:?}");
    }
    let restored = shell.run_node("data status new --output json");
    assert_eq!(restored.json()["cluster"], cluster);
    std::fs::create_dir(shell.path("empty")).unwrap();
    let missing = shell.run_node("data verify empty");
    assert_eq!(missing.code, 1, "{missing:?}");
    assert!(
        missing.stderr.contains("contains no database"),
        "{missing:?}"
    );
}

#[test]
fn other_machines_need_passwords_and_encryption() {
    let shell = Shell::new();
    shell.write("empty", "\n");
    let open = format!("{} --set database.listen=0.0.0.0:0", database_args("db"));
    shell.run_node(&open).assert_error(78, "set database.auth");
    let scram = format!("{open} --set database.auth=scram-sha-256");
    shell
        .run_node(&scram)
        .assert_error(78, "or database.allow_plaintext");
    let plain = format!("{scram} --set database.allow_plaintext=true");
    shell
        .run_node(&format!("{plain} --set database.password_file=empty"))
        .assert_error(78, "is empty");
    assert!(!shell.path("db/rows").exists());
    shell
        .run_node(&plain)
        .assert_error(78, "no user of the SQL database has a password");
}

#[test]
fn flags_and_settings_without_their_role_are_refused() {
    let shell = Shell::new();
    for (line, sentence) in [
        ("--data-dir db", "or --role pyramid"),
        (
            "--role pyramid --validator-key a",
            "--validator-key needs the role network",
        ),
        (
            "--role pyramid --set database.anchor_node=http://a:1",
            "no network selected",
        ),
        (
            "--dev --set database.anchor_node=http://a:1",
            "without the role network",
        ),
        (
            "--dev --role network --set mirror.source=postgresql://a",
            "mirror.source needs the role pyramid",
        ),
        (
            "--role pyramid --set multisite.peers=postgresql://a",
            "needs multisite.enabled",
        ),
        ("--dev --role pyramid", "--dev needs the role network, or"),
        ("--role pyramid data verify db", "--role does not apply"),
        ("data verify db --dev", "--dev does not apply"),
    ] {
        shell.run_node(line).assert_error(2, sentence);
    }
    assert!(!shell.path("home").exists() && !shell.path("db").exists());
    shell
        .run_node(&database_args("."))
        .assert_error(78, "is not empty, and has no config.toml");
    std::fs::create_dir_all(shell.path("old/database/rows")).unwrap();
    shell
        .run_node(&database_args("old"))
        .assert_error(78, "layout of an earlier version");
}

#[test]
fn settings_are_shown_without_passwords() {
    let run = Shell::new().run_node("--role pyramid --set mirror.source=postgresql://u:hunter2@a/b --set multisite.enabled=true --set multisite.peers=postgresql://c?password=hunter2,u:hunter2@d config show");
    assert!(
        run.data().contains("a:5432/b") && !run.data().contains("hunter2"),
        "{run:?}"
    );
}

#[test]
fn database_gets_a_network_in_place_and_proves_its_earlier_rows() {
    let shell = Shell::new();
    let run = |line: &str| {
        let run = shell.run(&words(line));
        assert_eq!(run.code, 0, "{line}: {run:?}\n{}", shell.read("node.log"));
        run.stdout
    };
    let address = unused_addresses(1)[0];
    let place = format!("--data-dir db --with-unused-ports --set database.listen={address}");
    let node = shell.start_node("node.log", &format!("--role pyramid {place}"));
    run_sql(
        &shell,
        address.port(),
        "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (7)",
    );
    shell
        .run(&words("prove row t 7 -o row.proof"))
        .assert_error(1, "not connected to a blockchain");
    shell
        .run_node("--dev --role network --data-dir db --with-unused-ports")
        .assert_error(73, "db is in use by process");
    let doctor = shell.run(&[
        "node",
        "doctor",
        "--chain",
        shell.path("db").to_str().unwrap(),
    ]);
    assert!(
        doctor.code == 0 && doctor.stdout.contains("node    ok"),
        "{doctor:?}"
    );
    drop(node);

    let node = shell.start_node("node.log", &format!("--dev {place}"));
    run("node wait");
    run("prove row t 7 -o row.proof");
    drop(node);
    assert!(run("verify row.proof --genesis db/genesis.toml").contains("public.t"));
    assert!(run("audit db --genesis db/genesis.toml --offline").contains("every row matches"));
    shell
        .run_node("--role pyramid --data-dir db --with-unused-ports --join password")
        .assert_error(78, "not a join token");
}

#[test]
fn members_have_metrics_and_are_ready_only_with_a_leader() {
    use std::io::{Read as _, Write as _};

    let mut cluster = Cluster::start(3);
    let metrics = unused_addresses(1)[0];
    cluster.settings = vec![format!(
        "--set metrics.listen={metrics} --set database.cache=16MiB"
    )];
    cluster.kill(0);
    cluster.start_member(0);
    cluster.sql(0, "SELECT 1");
    let get = |path: &str| {
        let (mut stream, mut text) = (
            std::net::TcpStream::connect(metrics).unwrap(),
            String::new(),
        );
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n"
        )
        .unwrap();
        stream.read_to_string(&mut text).unwrap();
        text
    };
    assert!(
        get("/metrics").contains("kind=\"query\",outcome=\"ok\""),
        "{}",
        get("/metrics")
    );
    wait_until(
        || get("/readyz").starts_with("HTTP/1.1 200"),
        || get("/healthz?verbose"),
    );
    cluster.kill(1);
    cluster.kill(2);
    wait_until(
        || get("/readyz").starts_with("HTTP/1.1 503"),
        || get("/healthz?verbose"),
    );
    wait_until(
        || get("/healthz?verbose").contains("no leader"),
        || get("/healthz?verbose"),
    );
}
