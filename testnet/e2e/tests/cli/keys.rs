//! Showing keys, signing and verifying.

use pyralog_primitives::SignBytes;

use crate::shell::Shell;

#[test]
fn keys_are_listed_by_name() {
    let shell = Shell::new();
    let empty = shell.run(&["keys", "list"]);
    assert_eq!((empty.code, empty.stdout.as_str()), (0, ""));
    assert!(
        empty
            .stderr
            .contains("create one with: pyralog keys new NAME")
    );
    assert_eq!(
        shell.run(&["keys", "list", "--output", "json"]).stdout,
        "[]\n"
    );

    let bob = shell.write_key("bob", 1).public_key();
    let alice = shell.write_key("al", 0).public_key();
    shell.write("home/keys/notes.txt", "not a key");
    shell.write("home/keys/Not A Name.json", "not a key");
    let expected = format!(
        "al   {}  for tests\nbob  {}  for tests\n",
        alice.address(),
        bob.address()
    );
    assert_eq!(shell.run(&["keys", "list"]).data(), expected);
    let json = shell.run(&["keys", "list", "--output", "json"]).json();
    assert_eq!(json[0]["name"], "al");
    assert_eq!(json[1]["public_key"], bob.to_string());
    assert_eq!(json[1]["path"], "m/44'/9797'/1'/0'/0'");
}

#[test]
fn corrupt_key_does_not_hide_others() {
    let shell = Shell::new();
    shell.write_key("alice", 0);
    shell.write("home/keys/broken.json", "{");
    let run = shell.run(&["keys", "list"]);
    assert_eq!(run.code, 74);
    assert!(run.stdout.starts_with("alice  pyr1"));
    assert!(
        run.stderr
            .contains("broken.json: the key file is truncated after 1 bytes")
    );
    shell
        .run(&["keys", "show", "broken"])
        .assert_error(74, "broken.json: the key file is truncated");
}

#[test]
fn public_key_is_shown_without_password() {
    let shell = Shell::new();
    let key = shell.write_key("alice", 0).public_key();
    let text = shell.run(&["keys", "show", "alice"]);
    for part in [key.to_string(), key.address().to_string()] {
        assert!(text.data().contains(&part));
    }
    let one = |flag| {
        shell
            .run(&["keys", "show", "alice", flag])
            .data()
            .to_owned()
    };
    assert_eq!(one("--public-key"), format!("{key}\n"));
    assert_eq!(one("--address"), format!("{}\n", key.address()));
    let args = ["keys", "show", "alice", "--address", "--output", "json"];
    assert_eq!(shell.run(&args).json(), key.address().to_string());
    shell
        .run(&["keys", "show", "carol"])
        .assert_error(1, "key 'carol' not found in ");
}

#[test]
fn signature_is_the_same_for_argument_file_and_stdin() {
    let shell = Shell::new();
    let secret = shell.write_key("alice", 0);
    let expected = format!("{}\n", secret.sign(&SignBytes::text(b"hello")));
    shell.write("text", "hello");
    assert_eq!(
        shell
            .run_with_password(&["keys", "sign", "alice", "hello"])
            .data(),
        expected
    );
    let file = shell.run_with_password(&["keys", "sign", "alice", "--file", "text"]);
    assert_eq!(file.data(), expected);
    for dash in [&["-"][..], &[]] {
        let args = [
            &["keys", "sign", "alice", "--password-file", "password"],
            dash,
        ]
        .concat();
        assert_eq!(shell.run_with_input(&args, "hello").data(), expected);
    }
    let json = shell.run_with_password(&["keys", "sign", "alice", "hello", "--output", "json"]);
    assert_eq!(json.json()["signature"], expected.trim_end());
    assert_eq!(json.json()["public_key"], secret.public_key().to_string());
}

#[test]
fn signature_verifies_only_for_its_text_and_key() {
    let shell = Shell::new();
    let secret = shell.write_key("alice", 0);
    shell.write_key("bob", 1);
    let signature = secret.sign(&SignBytes::text(b"hello")).to_string();
    let key = secret.public_key().to_string();
    let address = secret.public_key().address().to_string();
    for signer in ["alice", &key, &address] {
        let run = shell.run(&["keys", "verify", signer, &signature, "hello"]);
        assert_eq!(run.data(), format!("valid signature of key {key}\n"));
    }
    let args = ["keys", "verify", "alice", &signature];
    let piped = shell.run_with_input(&args, "hello");
    assert!(piped.data().contains(&key));

    let sentence = "invalid signature";
    for (signer, text) in [("alice", "hello\n"), ("bob", "hello")] {
        let args = ["keys", "verify", signer, &signature, text];
        shell.run(&args).assert_error(1, sentence);
        let json = shell.run(&[&args[..], &["--output", "json"]].concat());
        assert_eq!(
            (json.code, json.stdout.contains("\"valid\": false")),
            (1, true)
        );
    }
}

#[test]
fn invalid_signers_and_signatures_are_reported() {
    let shell = Shell::new();
    let secret = shell.write_key("alice", 0);
    let signature = secret.sign(&SignBytes::text(b"hello")).to_string();
    let small_order = format!("01{}", "00".repeat(31));
    let upper = secret.public_key().to_string().to_uppercase();
    let unknown = pyralog_primitives::PublicKey::new([0; 32])
        .address()
        .to_string();
    for (signer, signature, code, sentence) in [
        (
            "alice",
            "00ff",
            2,
            "expected 64 bytes (128 hex digits), found 2 bytes",
        ),
        ("carol", &signature, 1, "key 'carol' not found"),
        (
            &small_order,
            &signature,
            1,
            "small order: anyone could sign",
        ),
        (
            &unknown,
            &signature,
            1,
            "an address is only a hash, so pass the public key",
        ),
        ("pyr1qqq", &signature, 2, "is not a valid address"),
        (&upper, &signature, 2, "not a public key"),
    ] {
        shell
            .run(&["keys", "verify", signer, signature, "hello"])
            .assert_error(code, sentence);
    }
}

#[test]
fn proof_of_possession_is_bound_to_chain_and_key() {
    let shell = Shell::new();
    let secret = shell.write_key("alice", 0);
    let key = secret.public_key();
    let possession = secret.sign(&SignBytes::proof_of_possession("my-net", &key));
    let args = ["keys", "possession", "alice", "--chain-id", "my-net"];
    let text = shell.run_with_password(&args);
    assert_eq!(
        text.data(),
        format!("public key  {key}\npossession  {possession}\n")
    );
    let json = shell
        .run_with_password(&[&args[..], &["--output", "json"]].concat())
        .json();
    assert_eq!(json["chain_id"], "my-net");
    assert_eq!(json["public_key"], key.to_string());
    assert_eq!(json["possession"], possession.to_string());
    shell
        .run_with_password(&["keys", "possession", "alice", "--chain-id", "My_net"])
        .assert_error(2, "in the chain id; use a-z, 0-9 and '-'");
}
