//! Groth16 statements over files: keys, networks and secret witnesses.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use pyralog_genesis::Genesis;
use pyralog_kit::scale;
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{BlockId, GenesisHash, Hash, Height};
use pyralog_zk::eddsa::AttestationSecret;
use pyralog_zk::groth16::PublicInput;
use pyralog_zk::quorum::attestation_message;
use pyralog_zk::transfer::{Note, NoteHasher, Units};
use serde_json::{Value, json};

use super::starks::number;
use crate::shell::{Run, Shell};

/// Secret amount that must not be in any output. A JSON number would match too.
const AMOUNT: &str = "4207133";

/// Document of a development network.
const GENESIS: &str = include_str!("../../../../../genesis/testdata/solo.toml");

const PROVE: &str = "prove bid.proof --claim bid.json --witness secret.json --key bid.key \
                     --save-claim all.json";

/// Creates the keys of the sealed bid.
fn write_keys(shell: &Shell) {
    let run = shell.zk("setup sealed-bid --key bid.key --verifying-key bid.vk.json");
    assert_eq!(run.code, 0, "{run:?}");
    assert!(run.stderr.contains("this key is UNSAFE"), "{run:?}");
}

/// Writes a bid between two bounds, with a proof for this network.
fn write_bid(shell: &Shell, network: &str) {
    if !shell.path("bid.key").exists() {
        write_keys(shell);
    }
    let claim = json!({
        "from": "1", "to": "5000000", "network": network, "shown": number(9),
    });
    shell.write_document("bid.json", "claim", "sealed-bid", &claim);
    let witness = json!({ "secret": number(7), "amount": AMOUNT, "blinding": number(8) });
    shell.write_document("secret.json", "witness", "sealed-bid", &witness);
}

fn proved_bid() -> Shell {
    let shell = Shell::new();
    write_bid(&shell, &number(1));
    let run = shell.zk(PROVE);
    assert_eq!(run.code, 0, "{run:?}");
    assert!(!run.stderr.contains("warning"), "{run:?}");
    shell
}

fn verify(shell: &Shell, network: &str) -> Run {
    let line = format!("verify bid.proof --claim all.json --verifying-key bid.vk.json {network}");
    shell.zk(&line)
}

#[test]
fn development_keys_are_marked_unsafe() {
    let shell = Shell::new();
    write_keys(&shell);
    let head = fs::read(shell.path("bid.key")).unwrap();
    assert!(head.starts_with(b"pyralog UNSAFE key"));
    assert!(
        shell
            .read("bid.vk.json")
            .contains("UNSAFE: generated from a public seed")
    );
    let again = shell.zk("setup sealed-bid --key bid.key --verifying-key other.json");
    again.assert_error(1, "bid.key exists");
    let line = "setup append-batch --key a --verifying-key b";
    shell.zk(line).assert_error(2, "append-batch needs no key");
}

#[test]
fn bid_proof_is_valid_on_development_networks_only() {
    let shell = proved_bid();
    let held = verify(&shell, "--chain-id dev-net");
    assert!(
        held.data().contains("the committed amount lies between"),
        "{held:?}"
    );
    assert!(
        held.data()
            .contains("not compared with the network in the claim"),
        "{held:?}"
    );
    let refused = verify(&shell, "--chain-id real-net");
    refused.assert_error(1, "Only networks whose chain id begins with dev- accept it");
    let view = verify(&shell, "--chain-id real-net --output json");
    let view: Value = serde_json::from_str(&view.stdout).unwrap();
    assert_eq!(view["step"], "key");
    verify(&shell, "").assert_error(2, "pass --genesis FILE, or --chain-id ID");
    let line = "verify bid.proof --claim all.json --chain-id dev-net";
    shell
        .zk(line)
        .assert_error(2, "sealed-bid needs its verifying key");
}

#[test]
fn bid_proof_for_another_network_or_purpose_is_rejected() {
    let shell = proved_bid();
    let claim = shell.read("all.json");
    for (from, to) in [
        (number(1), number(2)),
        (number(9), number(8)),
        ("\"5000000\"".to_owned(), "\"5000001\"".to_owned()),
    ] {
        assert!(claim.contains(&from));
        shell.write("all.json", &claim.replace(&from, &to));
        let sentence =
            "invalid proof in bid.proof: the proof does not hold for these public inputs";
        verify(&shell, "--chain-id dev-net").assert_error(1, sentence);
    }
}

#[test]
fn network_of_a_claim_is_compared_with_the_genesis_document() {
    let shell = Shell::new();
    shell.write("net.toml", GENESIS);
    let hash = Genesis::parse(GENESIS).unwrap().hash().to_string();
    write_bid(&shell, &hash);
    assert_eq!(shell.zk(PROVE).code, 0);
    let held = verify(&shell, "--genesis net.toml --output json").json();
    assert_eq!(
        (&held["proved"], &held["network_compared"]),
        (&json!(true), &json!(true))
    );
    let claim = shell.read("all.json");
    shell.write("all.json", &claim.replace(&hash, &number(1)));
    let sentence = "all.json is a claim about the network 0100";
    verify(&shell, "--genesis net.toml").assert_error(1, sentence);
}

#[test]
fn corrupt_proof_or_key_is_rejected() {
    let shell = proved_bid();
    let proof = fs::read(shell.path("bid.proof")).unwrap();
    let refuse = |bytes: &[u8], sentence| {
        fs::write(shell.path("bid.proof"), bytes).unwrap();
        verify(&shell, "--chain-id dev-net").assert_error(1, sentence);
    };
    refuse(
        &proof[..proof.len() - 1],
        "the proof has 127 bytes, expected 128",
    );
    let longer = [&proof[..], &[0]].concat();
    refuse(
        &longer,
        "exceeds the limits: the proof has 129 bytes, the statement allows 128",
    );
    // A number that is not in the field. Whether a flipped bit yields a valid point is
    // random.
    let mut flipped = proof.clone();
    flipped[12..44].fill(0xff);
    refuse(
        &flipped,
        "cannot decode the proof in bid.proof: invalid point A of the proof",
    );
    fs::write(shell.path("bid.proof"), &proof).unwrap();
    let key = shell.read("bid.vk.json");
    let index = key.find("\"key\": \"").unwrap() + 9;
    let digit = if &key[index..=index] == "0" { "1" } else { "0" };
    let changed = [&key[..index], digit, &key[index + 1..]].concat();
    shell.write("bid.vk.json", &changed);
    verify(&shell, "--chain-id dev-net").assert_error(1, "expected 5d91");
    let mut key = fs::read(shell.path("bid.key")).unwrap();
    key.truncate(key.len() - 1);
    fs::write(shell.path("bid.key"), key).unwrap();
    let sentence = "bid.key is not the proving key of sealed-bid: the file is truncated";
    shell
        .zk(&format!("{PROVE} --force"))
        .assert_error(74, sentence);
}

#[test]
fn witness_is_never_printed() {
    let shell = Shell::new();
    write_bid(&shell, &number(1));
    let path = shell.path("secret.json");
    fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
    let run = shell.zk(PROVE);
    let warning = "other users can read secret.json; run: chmod 600 secret.json";
    assert!(run.stderr.contains(warning), "{run:?}");
    let witness = shell.read("secret.json");
    for (from, to) in [
        (format!("\"{AMOUNT}\""), AMOUNT.to_owned()),
        (format!("\"{AMOUNT}\""), format!("\"{AMOUNT}x\"")),
        (number(7), number(7).replace("00", "ff")),
        ("\"secret\"".to_owned(), "\"secert\"".to_owned()),
    ] {
        shell.write("secret.json", &witness.replace(&from, &to));
        let run = shell.zk(&format!("{PROVE} --force"));
        assert_eq!(run.code, 74, "{run:?}");
        assert!(!run.stderr.contains(AMOUNT), "{run:?}");
        assert!(!run.stderr.contains("07ffff"), "{run:?}");
    }
    shell.write("secret.json", &witness.replace(AMOUNT, "5000001"));
    let sentence = "secret.json does not prove bid.json: the bid is above its upper bound";
    let run = shell.zk(&format!("{PROVE} --force"));
    run.assert_error(1, sentence);
}

/// Returns the result of `zk prove` without a key.
fn prove_without_key(shell: &Shell) -> Run {
    shell.zk("prove a.proof --claim claim.json --witness witness.json")
}

/// Sets up, proves and verifies the statement in the shell, only above scale 1, because that takes long.
fn verify_end_to_end(shell: &Shell, statement: &str) {
    if scale() <= 1 {
        return;
    }
    let line = format!("setup {statement} --key key --verifying-key vk.json");
    assert_eq!(shell.zk(&line).code, 0);
    let line = "prove whole.proof --claim claim.json --witness witness.json --key key";
    let proved = shell.zk(line);
    assert_eq!(proved.code, 0, "{proved:?}");
    let line = "verify whole.proof --claim claim.json --verifying-key vk.json --chain-id dev-net";
    assert!(shell.zk(line).data().contains(statement));
}

#[test]
fn quorum_is_checked_against_its_set_before_the_key_is_read() {
    let shell = Shell::new();
    let secrets = [1, 2, 3].map(|byte| AttestationSecret::from_seed(&[byte; 32]));
    let hash = |byte| Hash::new([byte; 32]);
    let (network, block) = (GenesisHash::new(hash(1)), BlockId::new(hash(2)));
    let message = attestation_message(network, Height::new(7), block);
    let member = |secret: &AttestationSecret| json!({ "key": encode_hex(&secret.public().to_bytes()), "power": "10" });
    let members: Vec<Value> = secrets.iter().map(member).collect();
    let claim = json!({
        "network": network, "height": "7", "block": block, "members": members,
    });
    shell.write_document("claim.json", "claim", "quorum-of-four", &claim);
    let sign = |secret: &AttestationSecret| json!(encode_hex(&secret.sign(message).encode()));
    let mut attestations: Vec<Value> = secrets.iter().map(sign).collect();
    let put = |attestations: &[Value]| {
        let witness = json!({ "attestations": attestations });
        shell.write_document("witness.json", "witness", "quorum-of-four", &witness);
        prove_without_key(&shell)
    };
    put(&attestations).assert_error(2, "quorum-of-four needs its proving key");
    verify_end_to_end(&shell, "quorum-of-four");
    attestations.swap(0, 1);
    put(&attestations).assert_error(1, "invalid attestation of member 0");
    attestations.swap(0, 1);
    attestations[2] = Value::Null;
    put(&attestations).assert_error(1, "insufficient voting power: 20 of 30 signed");
}

/// Computes nullifier and commitment of the notes below with the library.
fn public_inputs_of_empty_notes() -> [String; 2] {
    let read = |byte: u8| {
        let bytes = std::array::from_fn(|index| if index == 0 { byte } else { 0 });
        PublicInput::from_bytes(bytes).unwrap().get()
    };
    let mut hashes = NoteHasher::default();
    let mut note = |owner, blinding| {
        let amount = Units::new(0);
        hashes.commitment(&Note {
            owner,
            amount,
            blinding,
        })
    };
    let made = note(read(4), read(5));
    let owner = NoteHasher::default().owner(read(2));
    let spent = note(owner, read(3));
    let nullifier = hashes.nullifier(read(2), spent);
    [nullifier, made].map(|number| encode_hex(&PublicInput::new(number).to_bytes()))
}

#[test]
fn transfer_is_checked_against_its_notes_before_the_key_is_read() {
    let shell = Shell::new();
    // Notes of amount zero need not be in the tree; they create notes of amount zero.
    let spent = json!({
        "amount": "0", "blinding": number(3), "place": "0", "path": vec![number(0); 32],
    });
    let made = json!({ "owner": number(4), "amount": "0", "blinding": number(5) });
    let mut witness = json!({
        "spending": number(2), "spent": [spent, spent], "made": [made, made],
    });
    let [nullifier, commitment] = public_inputs_of_empty_notes();
    let claim = json!({
        "network": number(1), "root": number(0), "nullifiers": [nullifier, nullifier],
        "commitments": [commitment, commitment], "value_in": "0", "value_out": "0",
        "sender": number(9),
    });
    let mut other = claim.clone();
    shell.write_document("claim.json", "claim", "shielded-transfer", &claim);
    shell.write_document(
        "witness.json",
        "witness",
        "shielded-transfer",
        &witness.clone(),
    );
    prove_without_key(&shell).assert_error(2, "shielded-transfer needs its proving key");
    verify_end_to_end(&shell, "shielded-transfer");
    other["nullifiers"][1] = json!(number(1));
    shell.write_document("claim.json", "claim", "shielded-transfer", &other);
    prove_without_key(&shell).assert_error(1, "nullifier 1 does not match the spent note");
    witness["spent"][0]["amount"] = json!("5");
    shell.write_document(
        "witness.json",
        "witness",
        "shielded-transfer",
        &witness.clone(),
    );
    prove_without_key(&shell).assert_error(1, "spent note 0 is not under the root");
    witness["spent"][0]["place"] = json!("4294967296");
    shell.write_document("witness.json", "witness", "shielded-transfer", &witness);
    prove_without_key(&shell).assert_error(1, "its index is outside of the tree");
}
