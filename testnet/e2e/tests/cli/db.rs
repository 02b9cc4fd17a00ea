//! `pyralog db`.

use pyralog_kv::Options;
use pyralog_pyramid::Pyramid;

use crate::shell::Shell;

#[test]
fn database_is_shown_verified_copied_and_restored() {
    let shell = Shell::new();
    let pyramid = Pyramid::open(&shell.path("db/rows"), Options::default()).unwrap();
    pyramid.create_partition().unwrap();
    let cluster = pyramid.cluster().to_string();
    let busy = shell.run(&["db", "status", "db"]);
    assert_eq!(busy.code, 73, "{busy:?}");
    drop(pyramid);
    let status = shell.run(&["db", "status", "db"]);
    assert_eq!(status.code, 0, "{status:?}");
    assert!(status.stdout.contains(&cluster), "{status:?}");
    let verified = shell.run(&["db", "verify", "db"]);
    assert!(
        verified.stdout.contains("version               0"),
        "{verified:?}"
    );
    for (verb, from, to) in [("backup", "db", "copy"), ("restore", "copy", "new")] {
        let copied = shell.run(&["db", verb, from, to]);
        assert_eq!(copied.code, 0, "{copied:?}");
        let again = shell.run(&["db", verb, from, to]);
        assert_eq!(again.code, 1, "{again:?}");
        assert!(again.stderr.contains("exists already"), "{again:?}");
    }
    let restored = shell.run(&["db", "status", "new", "--output", "json"]);
    assert_eq!(restored.json()["cluster"], cluster);
    std::fs::create_dir(shell.path("empty")).unwrap();
    let missing = shell.run(&["db", "verify", "empty"]);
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
    let serve = ["db", "serve", "db", "--listen", "0.0.0.0:0"];
    let scram = ["--auth", "scram-sha-256"];
    let refused = shell.run(&serve);
    refused.assert_error(2, "add --auth scram-sha-256");
    let refused = shell.run(&[&serve[..], &scram].concat());
    refused.assert_error(2, "add --tls-cert FILE and --tls-key FILE, or --no-tls");
    let options = ["--no-tls", "--password-file", "empty"];
    let refused = shell.run(&[&serve[..], &scram, &options].concat());
    refused.assert_error(2, "the password file is empty");
    assert!(!shell.path("db").exists());
    let refused = shell.run(&[&serve[..], &scram, &["--no-tls"]].concat());
    refused.assert_error(2, "no user has a password");
}
