//! Logs of proofs, with a witness that cosigns everything.

use std::fs;
use std::time::SystemTime;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ed25519_dalek::{Signer, SigningKey};
use pyralog_primitives::TimestampMs;
use pyralog_primitives::codec::Canonical;
use sha2::{Digest, Sha256};

use crate::chain::Chain;
use crate::http_server;
use crate::shell::{Run, Shell};
use crate::timestamps::shell_with_proof;

const NAME: &str = "example.com/witness";

fn key() -> SigningKey {
    SigningKey::from_bytes(&[7; 32])
}

/// Returns the first bytes of the hash of the witness key and its name.
fn key_id() -> Vec<u8> {
    let key = key().verifying_key();
    let hash = Sha256::digest([NAME.as_bytes(), b"\n\x04", key.as_bytes()].concat());
    hash[..4].to_vec()
}

fn verifier_key() -> String {
    let id = u32::from_be_bytes(key_id().try_into().unwrap());
    let key = [&[4], &key().verifying_key().as_bytes()[..]].concat();
    format!("{NAME}+{id:08x}+{}", BASE64_STANDARD.encode(key))
}

/// Cosigns the checkpoint in a request.
fn cosign(request: &[u8]) -> (u16, Vec<u8>) {
    let request = String::from_utf8(request.to_vec()).unwrap();
    let checkpoint = request.split("\n\n").nth(1).unwrap();
    let time = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let message = format!("cosignature/v1\ntime {time}\n{checkpoint}\n");
    let signature = key().sign(message.as_bytes()).to_bytes();
    let line = [&key_id()[..], &time.to_be_bytes(), &signature].concat();
    let line = format!("— {NAME} {}\n", BASE64_STANDARD.encode(line));
    (200, line.into_bytes())
}

fn submit(shell: &Shell, proof: &str, url: &str, options: &[&str]) -> Run {
    let arguments = ["prove", "witness", proof, "--log", "log", "--witness", url];
    shell.run(&[&arguments[..], options].concat())
}

fn verify(shell: &Shell, proof: &str, log_key: &str, witness_key: &str) -> Run {
    let arguments = ["verify", proof, "--genesis", "net.toml"];
    let keys = ["--log-key", log_key, "--witness-key", witness_key];
    let file = ["--tlog-proof", "a.proof.tlog-proof"];
    shell.run(&[&arguments[..], &file, &keys].concat())
}

#[test]
fn proof_in_a_cosigned_log_verifies_offline() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_proof(&chain);
    let url = http_server::start(cosign);
    let witness_key = verifier_key();
    let run = submit(&shell, "a.proof", &url, &["--witness-key", &witness_key]);
    assert_eq!((run.code, run.stdout.as_str()), (0, ""), "{run:?}");
    let created = "created a log in log; its verifier key, for witnesses and verifiers: pyralog/";
    assert!(run.stderr.contains(created), "{run:?}");
    let written = "wrote a.proof.tlog-proof, cosigned by example.com/witness";
    assert!(run.stderr.contains(written), "{run:?}");

    // The log keeps its key and its only entry.
    let run = submit(&shell, "a.proof", &url, &["--force", "--output", "json"]);
    let json = run.json();
    let log_key = json["log_key"].as_str().unwrap();
    assert_eq!(shell.read("log/log").lines().count(), 1);
    let run = verify(&shell, "a.proof", log_key, &witness_key);
    let witnessed = "\n\nwitnessed  the block existed at 20";
    assert!(run.data().contains(witnessed), "{run:?}");
    assert!(
        run.data().contains("(index 0 in a log of size 1)"),
        "{run:?}"
    );

    let good = chain.account_proof();
    let mut header = good.header.clone();
    header.time = TimestampMs::new(header.time.get() + 1);
    let proof = chain.prove(good.claim, header);
    fs::write(shell.path("b.proof"), proof.encode()).unwrap();
    let foreign = verify(&shell, "b.proof", log_key, &witness_key);
    foreign.assert_error(1, "does not show that the log contains the block headers");
    verify(&shell, "a.proof", &witness_key, log_key).assert_error(2, "expected the verifier key");
}

#[test]
fn refusal_of_a_witness_is_reported() {
    let shell = shell_with_proof(&Chain::solo("my-net"));
    let unknown = http_server::start(|_| (404, Vec::new()));
    submit(&shell, "a.proof", &unknown, &[]).assert_error(1, "Key of the log: pyralog/");
    let other_history = http_server::start(|_| (422, Vec::new()));
    submit(&shell, "a.proof", &other_history, &[]).assert_error(1, "another history of this log");
    submit(&shell, "a.proof", "http://127.0.0.1:1", &[]).assert_error(69, "no cosignature from");
    assert!(!shell.path("a.proof.tlog-proof").exists());
}
