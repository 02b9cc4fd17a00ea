//! Command line: help, mistyped commands, closed pipes.

use std::io;

use crate::shell::{Run, Shell};

#[test]
fn help_and_version_go_to_stdout() {
    let shell = Shell::new();
    assert!(shell.run(&["--version"]).data().starts_with("pyralog 0."));
    for args in [
        &["--help"][..],
        &["-h"],
        &["keys", "--help"],
        &["keys", "new", "--help"],
        &["network", "genesis", "--help"],
        &["network", "genesis", "add-validator", "--help"],
        &["tx", "--help"],
        &["query", "--help"],
        &["prove", "--help"],
        &["light", "--help"],
    ] {
        let run = shell.run(args);
        assert!(run.data().contains("Usage: pyralog"), "{args:?}");
    }
    for verb in ["new", "import", "show", "export", "sign", "verify"] {
        let run = shell.run(&["keys", verb, "--help"]);
        assert!(run.data().contains("Examples:"), "{verb}");
    }
    for line in [
        "tx transfer",
        "tx put",
        "tx delete",
        "tx open-journal",
        "tx set-keeper",
        "tx append",
        "tx notarize",
        "tx status",
        "tx wait",
        "query account",
        "query entry",
        "query entries",
        "query journal",
        "query journal-entry",
        "query notarization",
        "query missed-blocks",
        "query block",
        "query receipt",
        "prove timestamp",
        "prove witness",
        "verify",
        "prove row",
        "db mirror remove",
        "db multisite init",
        "db multisite status",
        "audit",
        "query events",
        "node wait",
        "network genesis fetch",
        "validator guard show",
        "validator guard export",
        "validator guard import",
    ] {
        let args: Vec<&str> = line.split(' ').chain(["--help"]).collect();
        assert!(shell.run(&args).data().contains("Examples:"), "{line}");
    }
    assert!(
        shell
            .run(&["--help"])
            .data()
            .contains("69 node unreachable")
    );
}

#[test]
fn help_lists_the_commands_in_groups() {
    let help = Shell::new().run(&["--help"]);
    let lines = help
        .data()
        .lines()
        .skip_while(|line| *line != "Data and proofs:")
        .skip(1);
    let first: Vec<_> = lines
        .map_while(|line| line.split_whitespace().next())
        .collect();
    assert_eq!(first, ["sql", "prove", "verify", "audit"]);
}

#[test]
fn invalid_usage_is_reported_with_suggestions() {
    let shell = Shell::new();
    for (args, sentence) in [
        (&[][..], "Usage: pyralog"),
        (&["keys"], "Usage: pyralog keys"),
        (&["kyes", "list"], "a similar subcommand exists: 'keys'"),
        (&["keys", "lsit"], "a similar subcommand exists: 'list'"),
        (&["keys", "list", "--ouput", "json"], "'--output'"),
        (
            &["keys", "list", "--output", "yaml"],
            "[possible values: text, json]",
        ),
        (
            &["keys", "new", "Alice"],
            "character 'A' is not allowed in a key name; use a-z, 0-9, '.', '_' and '-'",
        ),
        (
            &["keys", "new", "../alice"],
            "character '/' is not allowed in a key name",
        ),
        (
            &["keys", "new", "a", "--words", "13"],
            "[possible values: 12, 24]",
        ),
        (
            &["keys", "new", "a", "--account", "2147483648"],
            "account index 2147483648 is too large",
        ),
        (
            &["keys", "new", "a", "--password", "x"],
            "unexpected argument '--password'",
        ),
        (
            &["keys", "import", "a", "legal winner thank"],
            "unexpected argument",
        ),
        (&["completions", "tcsh"], "[possible values: bash"),
    ] {
        shell.run(args).assert_error(2, sentence);
    }
}

#[test]
fn invalid_arguments_are_reported_before_any_request() {
    let shell = Shell::new();
    // The last character is changed.
    let mistyped = "pyr1fks9wym0znqps2hcsmw4xvz9dzg37pnhqazmn8";
    for (line, sentence) in [
        (
            &format!("query account {mistyped}")[..],
            "invalid address: the checksum does not match",
        ),
        (
            &format!("tx transfer {mistyped} 1 --from dev-0"),
            "invalid address",
        ),
        ("tx transfer PYR1QQ 1 --from dev-0", "invalid address"),
        ("tx transfer dev-1 1", "--from <KEY>"),
        (
            "tx transfer dev-1 1.0000000001 --from dev-0",
            "has more than nine decimals",
        ),
        ("tx transfer dev-1 -1 --from dev-0", "unexpected argument"),
        (
            "tx put a hex:0g v --from dev-0",
            "after hex: 'g' at position 2",
        ),
        ("tx put A k v --from dev-0", "1 to 64 of a-z"),
        ("tx put a k v --file f --from dev-0", "cannot be used with"),
        (
            "tx put a k v --from dev-0 --valid-for 0",
            "expected at least 1 block",
        ),
        (
            "tx put a k v --from dev-0 --timeout 30",
            "the unit ms, s, m or h",
        ),
        ("tx put a k v --from dev-0 --provable", "--wait"),
        (
            "tx put a k v --from dev-0 --dry-run --wait",
            "cannot be used with",
        ),
        ("tx notarize --from dev-0", "<DIGEST|--file <FILE>>"),
        ("tx notarize abc --from dev-0", "odd number of hex digits"),
        (
            "tx open-journal a --writers me --from dev-0",
            "[possible values: owner, anyone]",
        ),
        (
            "tx wait 12",
            "expected 32 bytes (64 hex digits), found 1 bytes",
        ),
        ("query entries a --limit 0", "0 is not in 1.."),
        ("query block -7", "unexpected argument"),
        ("query block 07", "is not a plain decimal number"),
        ("query events --after 7", "such as 7.0.2"),
        (
            "node status --node 127.0.0.1:26657",
            "expected an http://, https://, ws:// or wss:// URL",
        ),
        (
            "keys new dev-3",
            "the name is reserved for a public development key",
        ),
        ("tx tranfser", "a similar subcommand exists: 'transfer'"),
    ] {
        let args: Vec<&str> = line.split(' ').collect();
        shell.run(&args).assert_error(2, sentence);
    }
}

#[test]
fn password_file_is_required_without_a_terminal() {
    let shell = Shell::new();
    shell.write_key("alice", 0);
    for args in [
        &["keys", "new", "bob"][..],
        &["keys", "sign", "alice", "text"],
        &["keys", "possession", "alice", "--chain-id", "abc"],
    ] {
        let sentence = "no terminal to prompt for the password; pass --password-file";
        shell.run(args).assert_error(2, sentence);
    }
}

#[test]
fn missing_home_is_reported_with_a_remedy() {
    let shell = Shell::new();
    let run = Run::execute(
        shell.command(&["keys", "list"]).env_remove("PYRALOG_HOME"),
        "",
    );
    run.assert_error(2, "pass --home DIR");
    let elsewhere = shell.run(&["keys", "list", "--home", "elsewhere"]);
    assert!(elsewhere.stderr.contains("elsewhere/keys"), "{elsewhere:?}");
}

#[test]
fn closed_pipe_is_not_an_error() {
    let shell = Shell::new();
    shell.write_key("alice", 0);
    for args in [
        &["--help"][..],
        &["completions", "bash"],
        &["keys", "list"],
        &["keys", "show", "alice", "--output", "json"],
        &["network", "genesis", "new", "--chain-id", "my-net"],
    ] {
        let (reader, writer) = io::pipe().unwrap();
        drop(reader);
        let starting = crate::shell::lock_process_spawn();
        let output = shell.command(args).stdout(writer).output().unwrap();
        drop(starting);
        let printed = String::from_utf8(output.stderr).unwrap();
        assert_eq!((output.status.code(), printed.as_str()), (Some(0), ""));
    }
}

#[test]
fn completions_contain_the_commands() {
    let shell = Shell::new();
    for name in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let run = shell.run(&["completions", name]);
        for verb in [
            "possession",
            "add-validator",
            "completions",
            "open-journal",
            "multisite",
            "notarization",
        ] {
            assert!(run.data().contains(verb), "{name} {verb}");
        }
    }
}
