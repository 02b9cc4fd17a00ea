//! Creating, importing and exporting keys.
//!
//! The program uses the full cost of password hashing here, so there are few runs.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;

use pyralog_primitives::text::encode_hex;

use crate::shell::{MNEMONIC, PASSWORD, Shell, key_file};

#[test]
fn new_key_is_recovered_from_its_mnemonic() {
    let shell = Shell::new();
    let new = shell.run_with_password(&["keys", "new", "alice"]);
    assert_eq!(new.code, 0, "{new:?}");
    assert!(
        new.stderr
            .starts_with("warning: write the mnemonic on paper")
    );
    let (_, rows) = new.stdout.split_once("mnemonic\n").unwrap();
    assert_eq!(rows.lines().count(), 4);
    assert!(rows.lines().all(|row| row.len() <= 80), "{rows}");
    let numbered: Vec<&str> = rows.split_whitespace().collect();
    let numbers = numbered
        .iter()
        .step_by(2)
        .map(|number| number.parse::<u32>().unwrap());
    assert!(numbers.eq(1..=24), "{rows}");
    let words: Vec<&str> = numbered.into_iter().skip(1).step_by(2).collect();
    let mnemonic = words.join(" ");
    assert!(!new.stderr.contains(&mnemonic));

    let file = shell.read(&key_file("alice"));
    assert!(!file.contains(PASSWORD) && !file.contains(&mnemonic));
    let mode = |path: &str| fs::metadata(shell.path(path)).unwrap().permissions().mode();
    assert_eq!(mode("home/keys/alice.json") & 0o777, 0o600);
    assert_eq!(mode("home/keys") & 0o777, 0o700);
    assert!(file.contains("\"memory_kib\": 65536") && file.contains("\"passes\": 3"));

    let args = ["keys", "import", "again", "--password-file", "password"];
    let import = shell.run_with_input(&args, &format!("{mnemonic}\n"));
    let address = shell.run(&["keys", "show", "alice", "--address"]);
    assert!(import.data().contains(address.data().trim_end()));
    assert!(!import.stdout.contains(&mnemonic));
    let again = shell.run(&["keys", "show", "again", "--public-key"]);
    assert!(new.stdout.contains(again.data().trim_end()));
}

#[test]
fn new_key_as_json_has_the_requested_words_and_account() {
    let shell = Shell::new();
    let args = "keys new bob --words 12 --account 5 --description savings --output json";
    let args: Vec<&str> = args.split(' ').collect();
    let new = shell.run_with_password(&args).json();
    let words = new["mnemonic"].as_str().unwrap().split(' ').count();
    assert_eq!(words, 12);
    assert_eq!(new["path"], "m/44'/9797'/5'/0'/0'");
    assert_eq!(new["description"], "savings");
    let shown = shell
        .run(&["keys", "show", "bob", "--output", "json"])
        .json();
    for field in [
        "name",
        "address",
        "public_key",
        "path",
        "description",
        "file",
    ] {
        assert_eq!(new[field], shown[field], "{field}");
    }
    assert!(shown.get("mnemonic").is_none());
}

#[test]
fn key_is_not_created_if_its_mnemonic_cannot_be_printed() {
    let shell = Shell::new();
    let (reader, writer) = io::pipe().unwrap();
    drop(reader);
    let args = ["keys", "new", "alice", "--password-file", "password"];
    let starting = crate::shell::lock_process_spawn();
    let output = shell.command(&args).stdout(writer).output().unwrap();
    drop(starting);
    assert_eq!(output.status.code(), Some(74));
    let printed = String::from_utf8(output.stderr).unwrap();
    assert!(
        printed.contains("cannot print the mnemonic, so no key was created"),
        "{printed}"
    );
    assert_eq!(fs::read_dir(shell.path("home/keys")).unwrap().count(), 0);
}

#[test]
fn key_is_never_overwritten() {
    let shell = Shell::new();
    shell.write_key("alice", 0);
    let before = shell.read(&key_file("alice"));
    let sentence = "key 'alice' already exists in ";
    shell
        .run_with_password(&["keys", "new", "alice"])
        .assert_error(1, sentence);
    let args = ["keys", "import", "alice", "--password-file", "password"];
    shell
        .run_with_input(&args, MNEMONIC)
        .assert_error(1, sentence);
    assert_eq!(shell.read(&key_file("alice")), before);
}

#[test]
fn invalid_mnemonics_are_rejected_without_repeating_them() {
    let shell = Shell::new();
    for (text, sentence) in [
        ("", "a mnemonic has 12, 15, 18, 21 or 24 words, not 0"),
        (
            &MNEMONIC.replace("sausage", "susage"),
            "word 6 is not in the English word list; did you mean 'sausage'?",
        ),
        (
            &MNEMONIC.replace("yellow", "zoo"),
            "the checksum does not match",
        ),
        (
            &"zoo ".repeat(300),
            "standard input is larger than the limit of 1024 bytes",
        ),
    ] {
        let args = ["keys", "import", "alice", "--password-file", "password"];
        let run = shell.run_with_input(&args, text);
        let code = if text.len() > 1024 { 74 } else { 1 };
        run.assert_error(code, sentence);
        assert!(!run.stderr.contains("winner"), "{run:?}");
    }
    assert!(!shell.path("home/keys/alice.json").exists());
}

#[test]
fn exported_key_file_is_imported_with_its_password() {
    let (shell, elsewhere) = (Shell::new(), Shell::new());
    let secret = shell.write_key("alice", 0);
    let export = shell.run(&["keys", "export", "alice"]);
    assert_eq!(export.data(), shell.read(&key_file("alice")));
    let file = elsewhere.write("backup.json", export.data());

    let args = [
        "keys",
        "import",
        "bob",
        "--keystore",
        file.to_str().unwrap(),
    ];
    let import = elsewhere.run_with_password(&args);
    let key = secret.public_key().to_string();
    assert!(import.data().contains(&key) && import.data().contains("for tests"));
    assert_eq!(elsewhere.read(&key_file("bob")), export.data());

    let piped = ["keys", "import", "carol", "--keystore", "-"];
    let args = [
        &piped[..],
        &["--password-file", "password", "--output", "json"],
    ]
    .concat();
    let import = elsewhere.run_with_input(&args, export.data());
    assert_eq!(import.json()["public_key"], key);

    let wrong = elsewhere.write("wrong", "another password\n");
    fs::set_permissions(&wrong, Permissions::from_mode(0o600)).unwrap();
    let args = ["keys", "import", "dave", "--keystore", "backup.json"];
    elsewhere
        .run(&[&args[..], &["--password-file", "wrong"]].concat())
        .assert_error(1, "the password is wrong");
    assert!(!elsewhere.path("home/keys/dave.json").exists());
    assert_eq!(
        fs::read_dir(elsewhere.path("home/keys")).unwrap().count(),
        2
    );
}

#[test]
fn foreign_and_corrupt_key_files_are_distinguished() {
    let shell = Shell::new();
    shell.write_key("alice", 0);
    let good = shell.read(&key_file("alice"));
    let salt = good.find("\"salt\": \"").unwrap() + 9;
    let mut flipped = good.clone();
    flipped.replace_range(
        salt..=salt,
        if &good[salt..=salt] == "0" { "1" } else { "0" },
    );
    for (text, code, sentence) in [
        (
            r#"{"crypto":{},"version":3}"#,
            1,
            "an Ethereum account keystore",
        ),
        (
            &good.replace("keystore-v1", "keystore-v9"),
            1,
            "update the program",
        ),
        (
            &good.replace("\"passes\": 1", "\"passes\": 900"),
            1,
            "too expensive",
        ),
        (
            &flipped,
            74,
            "its checksum does not match; restore it from a backup",
        ),
        (
            &good[..400],
            74,
            "the key file is truncated after 400 bytes",
        ),
        (MNEMONIC, 74, "not JSON (line 1, column 1)"),
    ] {
        shell.write("other.json", text);
        shell
            .run_with_password(&["keys", "import", "bob", "--keystore", "other.json"])
            .assert_error(code, sentence);
    }
    shell
        .run_with_password(&["keys", "import", "bob", "--keystore", "missing.json"])
        .assert_error(74, "cannot read missing.json: No such file");
}

#[test]
fn seed_is_printed_only_after_confirmation() {
    let shell = Shell::new();
    let seed = encode_hex(&*shell.write_key("alice", 0).to_seed());
    shell
        .run_with_password(&["keys", "export", "alice", "--unencrypted"])
        .assert_error(2, "add --yes to confirm");
    shell
        .run_with_password(&["keys", "export", "alice", "--yes"])
        .assert_error(2, "--unencrypted");
    let text = shell.run_with_password(&["keys", "export", "alice", "--unencrypted", "--yes"]);
    assert_eq!(text.stdout, format!("{seed}\n"));
    assert!(text.stderr.starts_with("warning: this is the secret key"));
    let args = "keys export alice --unencrypted --yes --output json";
    let json = shell.run_with_password(&args.split(' ').collect::<Vec<_>>());
    assert_eq!(json.json()["seed"], seed);
}

#[test]
fn readable_password_file_causes_a_warning() {
    let shell = Shell::new();
    shell.write_key("alice", 0);
    fs::set_permissions(shell.path("password"), Permissions::from_mode(0o644)).unwrap();
    let run = shell.run_with_password(&["keys", "sign", "alice", "text"]);
    assert_eq!(run.code, 0);
    assert!(
        run.stderr
            .starts_with("warning: other users can read password")
    );
}

#[test]
fn invalid_password_files_are_reported() {
    let shell = Shell::new();
    shell.write_key("alice", 0);
    let sign = |file: &str, input: &str| {
        let args = ["keys", "sign", "alice", "text", "--password-file", file];
        shell.run_with_input(&args, input)
    };
    sign("missing", "").assert_error(74, "cannot read missing");
    sign("-", "\nsecond line\n").assert_error(1, "the password is empty");
    sign("-", &"x".repeat(5000)).assert_error(74, "larger than the limit of 4096 bytes");
    assert_eq!(sign("-", &format!("{PASSWORD}\r\n")).data().len(), 129);
    let args = ["keys", "sign", "alice", "-", "--password-file", "-"];
    shell
        .run_with_input(&args, PASSWORD)
        .assert_error(2, "cannot read two inputs from standard input");
}

#[test]
fn unwritable_home_is_reported() {
    let shell = Shell::new();
    shell.write("home", "a file where a directory should be");
    shell
        .run_with_password(&["keys", "new", "alice"])
        .assert_error(74, "cannot create ");
}
