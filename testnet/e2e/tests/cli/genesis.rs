//! Creating and validating genesis documents.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use pyralog_genesis::{Genesis, PeerAddress};
use pyralog_primitives::{Amount, PublicKey, SignBytes};

use crate::shell::Shell;

/// Returns a shell with `net.toml`, which has no validator yet.
fn shell_with_genesis() -> Shell {
    let shell = Shell::new();
    let args = "network genesis new --chain-id my-net --time 2026-11-21T00:00:00Z net.toml";
    let new = shell.run(&args.split(' ').collect::<Vec<_>>());
    assert_eq!((new.code, new.stdout.as_str()), (0, ""), "{new:?}");
    assert!(new.stderr.starts_with("wrote net.toml"));
    shell
}

const ADD_ALICE: [&str; 10] = [
    "network",
    "genesis",
    "add-validator",
    "net.toml",
    "--name",
    "Alice",
    "--key",
    "alice",
    "--stake",
    "1000",
];

#[test]
fn new_document_becomes_valid_with_accounts_and_validators() {
    let shell = shell_with_genesis();
    let key = shell.write_key("alice", 0).public_key();
    shell
        .run(&["network", "genesis", "validate", "net.toml"])
        .assert_error(78, "add a [[validators]] entry");

    let address = key.address().to_string();
    let account = shell.run(&[
        "network",
        "genesis",
        "add-account",
        "net.toml",
        &address,
        "0.25",
    ]);
    assert_eq!((account.code, account.stdout.as_str()), (0, ""));
    assert!(account.stderr.contains("the document is not valid yet"));
    let validator = shell.run_with_password(&ADD_ALICE);
    assert_eq!(validator.code, 0, "{validator:?}");
    assert_eq!(
        validator.stderr,
        "added validator 'Alice' with 1000 tokens to net.toml\n"
    );

    let text = shell.read("net.toml");
    assert!(text.starts_with("# The genesis of the network my-net."));
    let genesis = Genesis::parse(&text).unwrap();
    assert_eq!(genesis.accounts()[&key.address()], Amount::new(250_000_000));
    assert_eq!(genesis.validators()[0].public_key, key);

    let hash = genesis.hash().to_string();
    let printed = shell.run(&["network", "genesis", "hash", "net.toml"]);
    assert_eq!(printed.data(), format!("{hash}\n"));
    let valid = shell.run(&["network", "genesis", "validate", "net.toml"]);
    assert!(valid.data().contains(&hash) && valid.data().contains("1000.25 tokens"));
    let json = shell.run(&[
        "network", "genesis", "validate", "net.toml", "--output", "json",
    ]);
    assert_eq!(json.json()["hash"], hash);
    assert_eq!(json.json()["valid"], true);
    let piped = ["network", "genesis", "hash", "-", "--output", "json"];
    assert_eq!(shell.run_with_input(&piped, &text).json()["hash"], hash);
}

#[test]
fn remote_validator_is_added_by_proof_of_possession() {
    let shell = shell_with_genesis();
    let (elsewhere, network) = (Shell::new(), "my-net");
    let secret = elsewhere.write_key("bob", 0);
    let proof = "keys possession bob --output json --chain-id".split(' ');
    let proof: Vec<&str> = proof.chain([network]).collect();
    let proof = elsewhere.run_with_password(&proof).json();
    let (key, possession) = (&proof["public_key"], &proof["possession"]);
    let add = |possession: &str| {
        let args = [
            "network",
            "genesis",
            "add-validator",
            "net.toml",
            "--name",
            "Bob",
            "--stake",
            "7",
            "--output",
            "json",
            "--public-key",
            key.as_str().unwrap(),
            "--possession",
            possession,
        ];
        shell.run(&args)
    };
    let foreign = secret.sign(&SignBytes::proof_of_possession(
        "other-net",
        &secret.public_key(),
    ));
    let before = shell.read("net.toml");
    add(&foreign.to_string()).assert_error(78, "nothing was added");
    assert_eq!(shell.read("net.toml"), before);
    let added = add(possession.as_str().unwrap()).json();
    assert_eq!(added["stake"], "7000000000");
    assert_eq!(&added["public_key"], key);
    assert!(Genesis::parse(&shell.read("net.toml")).is_ok());
}

#[test]
fn invalid_addition_is_rejected() {
    let shell = shell_with_genesis();
    shell.write_key("alice", 0);
    assert_eq!(shell.run_with_password(&ADD_ALICE).code, 0);
    let before = shell.read("net.toml");
    let again = shell.run_with_password(&ADD_ALICE);
    again.assert_error(
        78,
        "nothing was added, because it would make the document invalid:",
    );
    assert!(again.stderr.contains(": validators[1]"), "{again:?}");
    let address = PublicKey::new([0; 32]).address().to_string();
    let add = ["network", "genesis", "add-account", "net.toml", &address];
    assert_eq!(shell.run(&[&add[..], &["1"]].concat()).code, 0);
    shell
        .run(&[&add[..], &["1"]].concat())
        .assert_error(78, "accounts[1].address");
    assert!(shell.read("net.toml").starts_with(&before));
}

#[test]
fn bootstrap_peers_are_added_without_changing_the_hash() {
    let shell = shell_with_genesis();
    let hash = |shell: &Shell| {
        shell
            .run(&["network", "genesis", "hash", "net.toml"])
            .stdout
    };
    shell.write_key("alice", 0);
    assert_eq!(shell.run_with_password(&ADD_ALICE).code, 0);
    let (before, hash_before) = (shell.read("net.toml"), hash(&shell));
    let peers = ["1", "2"].map(|last| format!("{}@203.0.113.{last}:26656", "ab".repeat(32)));
    let add = |peer: &str| {
        shell.run(&[
            "--output", "json", "network", "genesis", "add-peer", "net.toml", peer,
        ])
    };
    for peer in &peers {
        assert_eq!(add(peer).json()["peer"], peer.as_str());
    }
    let genesis = Genesis::parse(&shell.read("net.toml")).unwrap();
    let found: Vec<&str> = genesis
        .bootstrap()
        .iter()
        .map(PeerAddress::as_str)
        .collect();
    assert_eq!(found, peers);
    assert_eq!(hash(&shell), hash_before);
    for comment in before.lines().filter(|line| line.starts_with('#')) {
        assert!(shell.read("net.toml").contains(comment), "{comment}");
    }
    add(&peers[0]).assert_error(78, "network.bootstrap[2]");
    add("example.org:1").assert_error(2, "write KEY@HOST:PORT");
}

#[test]
fn unreadable_document_is_not_appended_to() {
    let shell = Shell::new();
    let address = shell
        .write_key("alice", 0)
        .public_key()
        .address()
        .to_string();
    for text in [
        "format = 1\nchain_id = ",
        "format = 2\nchain_id = \"my-net\"\n",
    ] {
        shell.write("net.toml", text);
        shell
            .run(&[
                "network",
                "genesis",
                "add-account",
                "net.toml",
                &address,
                "1",
            ])
            .assert_error(78, "net.toml is not a valid genesis document, 1 error");
        assert_eq!(shell.read("net.toml"), text);
    }
    shell.write("net.toml", "format = 1\n");
    shell
        .run_with_password(&ADD_ALICE)
        .assert_error(78, "the document has no valid chain_id");
}

#[test]
fn all_errors_are_listed_with_lines() {
    let shell = Shell::new();
    let text = "format = 1\nchain_id = \"My\"\ntime = \"soon\"\ncolour = 3\n";
    shell.write("net.toml", text);
    let run = shell.run(&["network", "genesis", "validate", "net.toml"]);
    for line in ["line 2: chain_id: ", "line 3: time: ", "line 4: colour: "] {
        run.assert_error(78, line);
    }
    let json = shell.run(&[
        "network", "genesis", "validate", "net.toml", "--output", "json",
    ]);
    assert_eq!(json.code, 78);
    let data: serde_json::Value = serde_json::from_str(&json.stdout).unwrap();
    let mistakes = data["mistakes"].as_array().unwrap();
    let chain_id = mistakes
        .iter()
        .find(|mistake| mistake["field"] == "chain_id");
    assert_eq!(chain_id.unwrap()["line"], 2);
    assert_eq!(data["valid"], false);
    shell
        .run(&["network", "genesis", "hash", "net.toml"])
        .assert_error(78, "line 3: time: ");
}

#[test]
fn new_document_goes_to_stdout_or_a_new_file() {
    let shell = Shell::new();
    for kind in ["solo", "pbft", "tendermint"] {
        let args = [
            "network",
            "genesis",
            "new",
            "--chain-id",
            "dev-x",
            "--consensus",
            kind,
        ];
        let text = shell.run(&args);
        assert!(text.data().contains(&format!("kind = \"{kind}\"")));
        let json = shell
            .run(&[&args[..], &["-", "--output", "json"]].concat())
            .json();
        assert!(
            json["document"]
                .as_str()
                .unwrap()
                .starts_with("# The genesis")
        );
    }
    shell.write("net.toml", "mine");
    fs::set_permissions(shell.path("net.toml"), Permissions::from_mode(0o640)).unwrap();
    let args = ["network", "genesis", "new", "--chain-id", "abc", "net.toml"];
    shell
        .run(&args)
        .assert_error(1, "net.toml exists; choose another name, or remove it");
    assert_eq!(shell.read("net.toml"), "mine");
    assert_eq!(shell.run(&[&args[..], &["--force"]].concat()).code, 0);
    assert!(shell.read("net.toml").contains("chain_id = \"abc\""));
    let mode = fs::metadata(shell.path("net.toml"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o640);
}

#[test]
fn document_can_be_piped() {
    let shell = Shell::new();
    let secret = shell.write_key("alice", 0);
    let address = secret.public_key().address().to_string();
    let new = shell.run(&["network", "genesis", "new", "--chain-id", "my-net"]);
    let account = shell.run_with_input(
        &["network", "genesis", "add-account", "-", &address, "3"],
        new.data(),
    );
    let mut args = ADD_ALICE;
    args[3] = "-";
    let args = [&args[..], &["--password-file", "password"]].concat();
    let validator = shell.run_with_input(&args, account.data());
    assert!(Genesis::parse(validator.data()).is_ok());
    let twice = [&args[..10], &["--password-file", "-"]].concat();
    shell
        .run_with_input(&twice, account.data())
        .assert_error(2, "cannot read two inputs from standard input");
}

#[test]
fn invalid_arguments_are_reported() {
    let shell = shell_with_genesis();
    shell.write_key("alice", 0);
    let address = PublicKey::new([0; 32]).address().to_string();
    let upper = address.to_uppercase();
    for (args, code, sentence) in [
        ("new", 2, "--chain-id <ID>"),
        (
            "new --chain-id My",
            2,
            "in the chain id; use a-z, 0-9 and '-'",
        ),
        (
            "new --chain-id abc --consensus paxos",
            2,
            "[possible values: solo, pbft, tendermint, ",
        ),
        (
            "new --chain-id abc --consensus pow --membership stake",
            2,
            "--membership: the consensus 'pow' has no validators",
        ),
        (
            "new --chain-id abc --time 2026-02-30T00:00:00Z",
            2,
            "--time: invalid date and time",
        ),
        (
            "new --chain-id abc --time 1999-01-01T00:00:00Z",
            2,
            "--time: ",
        ),
        ("new --chain-id abc --time 1\"\nformat=2", 2, "--time: "),
        (
            "add-account net.toml pyr1oops 1",
            2,
            "the checksum does not match",
        ),
        (
            &format!("add-account net.toml {upper} 1"),
            2,
            "write it in lower case",
        ),
        (
            &format!("add-account net.toml {address} 1,5"),
            2,
            "write tokens such as 12 or 0.5",
        ),
        (
            &format!("add-account net.toml {address} 1.0000000001"),
            2,
            "more than nine decimals",
        ),
        (
            "add-validator net.toml --name A --stake 1",
            2,
            "--key <NAME>",
        ),
        (
            "add-validator net.toml --name A --stake 1 --key carol",
            1,
            "key 'carol' not found",
        ),
        (
            "add-validator net.toml --name A --stake 1 --key alice",
            2,
            "no terminal to prompt",
        ),
        (
            "add-validator net.toml --name A --stake 1 --public-key 00",
            2,
            "expected 32 bytes",
        ),
    ] {
        let args: Vec<&str> = ["network", "genesis"]
            .into_iter()
            .chain(args.split(' '))
            .collect();
        shell.run(&args).assert_error(code, sentence);
    }
    let (stake, key) = ("add-validator net.toml --name A --stake 1", "00".repeat(32));
    let args = format!("network genesis {stake} --public-key {key}");
    shell
        .run(&args.split(' ').collect::<Vec<_>>())
        .assert_error(2, "--possession <HEX>");
}

#[test]
fn file_errors_are_reported() {
    let shell = Shell::new();
    fs::create_dir(shell.path("directory")).unwrap();
    fs::write(shell.path("binary"), [0xff, 0xfe]).unwrap();
    for (args, sentence) in [
        (
            "new --chain-id abc missing/net.toml",
            "cannot write missing/net.toml: No such file",
        ),
        (
            "new --chain-id abc password/net.toml",
            "cannot write password/net.toml: Not a dir",
        ),
        (
            "validate missing.toml",
            "cannot read missing.toml: No such file",
        ),
        ("validate directory", "cannot read directory: "),
        ("hash binary", "binary is not UTF-8 text"),
        (
            "add-account missing.toml ADDRESS 1",
            "cannot read missing.toml: No such file",
        ),
    ] {
        let address = PublicKey::new([0; 32]).address().to_string();
        let args = args.replace("ADDRESS", &address);
        let args: Vec<&str> = ["network", "genesis"]
            .into_iter()
            .chain(args.split(' '))
            .collect();
        shell.run(&args).assert_error(74, sentence);
    }
}

#[test]
fn node_downloads_a_genesis_url_once_and_checks_its_hash() {
    let shell = Shell::new();
    shell.write_key("val", 0);
    for line in [
        "network genesis new --chain-id demo net.toml",
        "network genesis add-validator net.toml --name val --stake 1 --key val --password-file password",
    ] {
        assert_eq!(shell.run(&crate::shell::words(line)).code, 0);
    }
    let document = shell.read("net.toml");
    let hash = Genesis::parse(&document).unwrap().hash();
    let is_served = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(true));
    let serves = is_served.clone();
    let url = crate::http_server::start(move |_| {
        if serves.load(std::sync::atomic::Ordering::SeqCst) {
            (200, document.clone().into_bytes())
        } else {
            (404, Vec::new())
        }
    });
    let run = |fragment: &str| shell.run_node(&format!("--genesis {url}{fragment} config show"));
    run("").assert_error(78, "append #HASH");
    run(&format!("#{}", "0".repeat(64))).assert_error(78, &format!("its genesis hash is {hash}"));
    assert_eq!(run(&format!("#{hash}")).code, 0);
    is_served.store(false, std::sync::atomic::Ordering::SeqCst);
    assert_eq!(run(&format!("#{hash}")).code, 0);
}
