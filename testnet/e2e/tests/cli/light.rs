//! Offline verification of proofs.

use std::fs;

use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::{Bytes, Canonical, Version};
use pyralog_primitives::merkle::{MerkleRoot, MountainRange};
use pyralog_primitives::state::{MissedBlocksState, NotarizationState, StateKey};
use pyralog_primitives::state_proof::FoundLeaf;
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::tree_head::TreeHead;
use pyralog_primitives::{
    BlockCount, Hash, Height, LeafCount, SecretKey, StateRoot, TimestampMs, TransactionId,
};

use crate::chain::{self, Chain};
use crate::shell::{Run, Shell};

const VERIFY_ARGS: [&str; 4] = ["verify", "a.proof", "--genesis", "net.toml"];

/// Returns a shell with the genesis document of a network, but without a node.
fn shell_with_genesis(chain: &Chain) -> Shell {
    let shell = Shell::new();
    shell.write("net.toml", &chain.document);
    shell
}

fn verify(shell: &Shell, proof: &[u8]) -> Run {
    fs::write(shell.path("a.proof"), proof).unwrap();
    shell.run(&VERIFY_ARGS)
}

#[test]
fn valid_proof_prints_claim_height_and_signers() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_genesis(&chain);
    let run = verify(&shell, &chain.account_proof().encode());
    let hash = chain.genesis.hash();
    for part in [
        &format!("state of account {}\n", chain::account()),
        "balance       7 tokens\n",
        "nonce         3\n",
        "after block 41\n",
        "header        height 42, ",
        &format!("network       my-net\ngenesis       {hash}\n"),
        "power signed  10 of 10\n",
        "signed by     validator 0 (pyr1",
    ] {
        assert!(run.data().contains(part), "{part}\n{}", run.stdout);
    }
    let json = shell
        .run(&[&VERIFY_ARGS[..], &["--output", "json"]].concat())
        .json();
    assert_eq!(json["proved"], true);
    assert_eq!(json["height"], "41");
    assert_eq!(
        json["claim"]["key"]["account"]["address"],
        chain::account().to_string()
    );
    assert_eq!(json["claim"]["value"]["balance"], "7000000000");
    assert_eq!(json["signed_by"][0]["name"], "validator 0");
}

#[test]
fn each_kind_of_claim_is_described() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_genesis(&chain);
    let id = TransactionId::new(Hash::new([5; 32]));
    let run = verify(&shell, &chain.receipt_proof(id).encode());
    assert!(run.data().contains(&format!("result of transaction {id}")));
    assert!(run.data().contains("1.5 tokens") && run.data().contains("applied"));

    let validator = chain::account();
    let state = MissedBlocksState {
        missed: BlockCount::new(9),
        missed_in_row: BlockCount::new(2),
    };
    let missed = chain.state_proof(&StateKey::MissedBlocks { validator }, &state);
    let run = verify(&shell, &missed.encode());
    assert!(
        run.data()
            .contains(&format!("missed blocks of {validator}\n"))
    );
    assert!(
        run.data().contains("missed        9\nin a row      2\n"),
        "{run:?}"
    );

    // An empty state contains no entries.
    let Claim::State { mut proof } = chain.account_proof().claim else {
        panic!("the sample is about the state");
    };
    proof.found = FoundLeaf::Nothing;
    let header = chain.header(StateRoot::ZERO, MountainRange::new().root());
    let absent = chain.prove(Claim::State { proof }, header);
    let run = verify(&shell, &absent.encode());
    assert!(run.data().contains("value         none\n"), "{run:?}");
}

#[test]
fn signers_of_a_quorum_match_its_bitmap() {
    let chain = Chain::with_four_validators("my-net");
    let shell = shell_with_genesis(&chain);
    let run = verify(&shell, &chain.account_proof().encode());
    assert!(run.data().contains("power signed  30 of 40\n"), "{run:?}");
    assert!(!run.data().contains("validator 0"), "it did not sign");
    for number in 1..4 {
        assert!(
            run.data()
                .contains(&format!("signed by     validator {number} (pyr1"))
        );
    }
}

#[test]
fn proof_with_a_flipped_bit_is_rejected() {
    // Coprime to 8, so that each bit position is tested.
    const STEP: usize = 53;
    let chain = Chain::solo("my-net");
    let shell = shell_with_genesis(&chain);
    let good = chain.account_proof().encode();
    for bit in (0..good.len() * 8).step_by(STEP) {
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        let run = verify(&shell, &bad);
        assert_eq!(
            (run.code, run.stdout.as_str()),
            (1, ""),
            "bit {bit}: {run:?}"
        );
        assert!(run.stderr.contains("a.proof"), "bit {bit}: {run:?}");
    }
}

#[test]
fn rejection_names_the_failed_step_and_the_untrusted_party() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_genesis(&chain);
    let good = chain.account_proof();
    let refused = |proof: &ChainProof, sentence: &str| {
        verify(&shell, &proof.encode()).assert_error(1, sentence);
    };

    let foreign = Chain::solo("other-net").account_proof();
    refused(
        &foreign,
        "step 1 of 5, from the header to the genesis document",
    );

    let mut lie = good.clone();
    if let Claim::State { proof } = &mut lie.claim {
        proof.found = FoundLeaf::Value {
            value: Bytes::new(vec![9; 24]).unwrap(),
        };
    }
    refused(&lie, "step 2 of 5, from the claim to a root in the header");
    refused(&lie, "Do not trust the source of the file");

    let mut other = good.clone();
    other.header.time = TimestampMs::new(good.header.time.get() + 1);
    refused(&other, "step 3 of 5, from the header to the certificate");

    let mut header = good.header.clone();
    header.validators_root = MountainRange::new().root();
    let other = chain.prove(good.claim.clone(), header);
    refused(
        &other,
        "step 4 of 5, from the header to the validators of genesis",
    );
    refused(&other, "Unless the validators have changed since genesis");

    let forged =
        Chain::with_four_validators("my-net").prove(good.claim.clone(), good.header.clone());
    refused(
        &forged,
        "step 5 of 5, from the certificate to their signatures",
    );

    let json = shell.run(&[&VERIFY_ARGS[..], &["--output", "json"]].concat());
    assert_eq!(json.code, 1, "{json:?}");
    let printed: serde_json::Value = serde_json::from_str(&json.stdout).unwrap();
    assert_eq!(
        (&printed["proved"], &printed["step"]),
        (&false.into(), &"signatures".into())
    );
}

#[test]
fn other_files_and_versions_are_distinguished() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_genesis(&chain);
    let good = chain.account_proof().encode();
    for other in [&b""[..], b"PYR", b"[package]\n", b"\x89PNG\r\n\x1a\n"] {
        verify(&shell, other).assert_error(1, "a.proof is not a proof file");
    }
    let mut newer = good.clone();
    newer[6] = 3;
    verify(&shell, &newer).assert_error(1, "unsupported version 3 of the proof file a.proof");
    for length in [6, 7, 8, 100, good.len() - 1] {
        let cut = verify(&shell, &good[..length]);
        cut.assert_error(1, "the input is truncated");
    }
    let longer = [&good[..], b"\n"].concat();
    verify(&shell, &longer).assert_error(1, "1 trailing bytes after the value");
}

#[test]
fn unreadable_files_are_reported() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_genesis(&chain);
    shell
        .run(&VERIFY_ARGS)
        .assert_error(74, "cannot read a.proof");
    fs::write(shell.path("a.proof"), chain.account_proof().encode()).unwrap();
    shell.write("net.toml", "chain_id = 7");
    shell
        .run(&VERIFY_ARGS)
        .assert_error(78, "net.toml is not a valid genesis document");
    shell
        .run(&["verify", "-", "--genesis", "-"])
        .assert_error(2, "cannot read two inputs from standard input");
    shell
        .run(&["verify", "a.proof"])
        .assert_error(2, "--genesis <FILE>");
}

#[test]
fn control_characters_in_keys_are_escaped() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_genesis(&chain);
    let Claim::State { mut proof } = chain.account_proof().claim else {
        panic!("the sample is about the state");
    };
    let key = StateKey::Entry {
        namespace: "com.example".parse().unwrap(),
        key: Bytes::new(b"a\x1b[2Jb".to_vec()).unwrap(),
    };
    proof.key = Bytes::new(key.encode()).unwrap();
    proof.found = FoundLeaf::Nothing;
    let header = chain.header(StateRoot::ZERO, MountainRange::new().root());
    let run = verify(
        &shell,
        &chain.prove(Claim::State { proof }, header).encode(),
    );
    assert!(
        run.data()
            .contains("entry 'hex:611b5b324a62' in the namespace 'com.example'")
    );
}

#[test]
fn document_is_compared_with_the_notarized_hash() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_genesis(&chain);
    shell.write("note.txt", "I was here");
    shell.write("other.txt", "I was there");
    let digest = Hash::new(*blake3::hash(b"I was here").as_bytes());
    let state = NotarizationState {
        by: chain::account(),
        height: Height::new(7),
        time: TimestampMs::new(1),
    };
    let proof = chain.state_proof(&StateKey::Notarization { digest }, &state);
    verify(&shell, &proof.encode()).data();
    let verify = |document| shell.run(&[&VERIFY_ARGS[..], &["--document", document]].concat());
    assert!(verify("note.txt").data().contains(&digest.to_string()));
    verify("other.txt").assert_error(1, "the proof is valid, but does not show");
    let account = chain.account_proof().encode();
    fs::write(shell.path("a.proof"), account).unwrap();
    verify("note.txt").assert_error(1, "the proof is valid, but does not show");
}

#[test]
fn tree_heads_of_the_same_size_are_compared() {
    let shell = Shell::new();
    let key = SecretKey::from_seed(&[7; 32]);
    for (name, count, root) in [("a", 3, 1), ("b", 3, 2), ("c", 4, 2)] {
        let head = TreeHead {
            format: Version::V1,
            cluster: Hash::new([1; 32]),
            count: LeafCount::new(count),
            root: MerkleRoot::new(Hash::new([root; 32])),
            time: TimestampMs::new(0),
        };
        shell.write(name, &encode_hex(&head.sign(&key).encode()));
    }
    shell.write("other", "0102");
    let different_sizes = shell.run(&["light", "tree-heads", "a", "c"]);
    assert_eq!(different_sizes.code, 0, "{different_sizes:?}");
    assert!(different_sizes.stdout.contains("nothing was compared"));
    let equivocation = shell.run(&["light", "tree-heads", "a", "c", "b"]);
    assert_eq!(equivocation.code, 1, "{equivocation:?}");
    assert!(
        equivocation
            .stdout
            .contains("two different roots of 3 records")
    );
    let invalid = shell.run(&["light", "tree-heads", "a", "other"]);
    invalid.assert_error(1, "other has no signed tree head");
}
