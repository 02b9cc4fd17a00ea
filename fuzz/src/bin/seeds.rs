//! Writes the seed corpus: `seeds DIRECTORY` creates a folder per decoder with the golden
//! values of its type, and prints the names of the decoders.

use std::path::Path;

use ark_bn254::Fr;
use pyralog_driver::block_sync::{FinalBlock, FinalBlocks, RequestId};
use pyralog_driver::tx_gossip::{BatchId, TxMessage};
use pyralog_driver::{BlockMessage, CompactBlock};
use pyralog_fuzz::proofs::{digest, headers, keys, records};
use pyralog_fuzz::{DECODERS, STATEMENTS, connection, statements, values};
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::text::decode_hex;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::tree_head::TreeHead;
use pyralog_primitives::{
    GenesisHash, Hash, LeafCount, LeafIndex, PublicKey, SecretKey, Signature, TimestampMs,
};
use pyralog_prover::notes::encrypt_note;
use pyralog_swarm::{Hello, ValidatorProof};
use pyralog_zk::stark::append::{self, LogHead};
use pyralog_zk::stark::linkage;
use pyralog_zk::stark::{Inclusion, TreeDigest, compute_root, prove};
use pyralog_zk::transfer::Units;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use serde_json::Value;

fn main() -> std::io::Result<()> {
    let directory = std::env::args().nth(1).unwrap_or_else(|| ".".to_owned());
    for (name, _) in DECODERS {
        let folder = Path::new(&directory).join(name);
        std::fs::create_dir_all(&folder)?;
        for (number, seed) in seeds(name).into_iter().enumerate() {
            std::fs::write(folder.join(format!("seed-{number}")), seed)?;
        }
        println!("{name}");
    }
    Ok(())
}

fn seeds(decoder: &str) -> Vec<Vec<u8>> {
    let golden_values = include_str!("../../../primitives/testdata/golden.json");
    let genesis = include_str!("../../../genesis/testdata/golden.json");
    let solo = include_str!("../../../genesis/testdata/solo.toml");
    let four = include_str!("../../../genesis/testdata/four-validators.toml");
    let messages = include_str!("../../../consensus/testdata/golden.txt");
    let read = |check_text_values| {
        serde_json::from_str::<Value>(check_text_values).expect("golden files are JSON")
    };
    let bytes = |hex: &Value| {
        let hex = hex.as_str().expect("encodings are text");
        pyralog_primitives::text::decode_hex(hex).expect("encodings are hex")
    };
    match decoder {
        "keystore" => {
            vec![include_bytes!("../../../primitives/keys/testdata/keystore-v1.json").to_vec()]
        }
        "mnemonic" => vec![format!("{}about", "abandon ".repeat(11)).into()],
        "genesis_text" => vec![solo.into(), four.into()],
        "genesis" => {
            let vectors = read(genesis)["vectors"].clone();
            let vectors = vectors.as_array().expect("vectors are a list").clone();
            vectors
                .iter()
                .map(|vector| bytes(&vector["encoding"]))
                .collect()
        }
        "message" | "record" => {
            let own = |line: &&str| line.starts_with(&format!("{decoder}/"));
            let lines = messages.lines().filter(own);
            let encodings = lines.filter_map(|line| line.split_once(' '));
            encodings.map(|(_, hex)| bytes(&Value::from(hex))).collect()
        }
        "block_message" => block_messages(),
        "final_blocks" => vec![final_blocks().encode()],
        "sync_message" => vec![final_blocks().respond(RequestId::new(1)).encode()],
        "tx_message" => vec![tx_message()],
        "command" => vec![values::command_seed()],
        "connection" => connection::seeds(),
        "value" => values::value_seeds(),
        STATEMENTS => statements::seeds(),
        "hello" => hellos().into(),
        "row_proof" => {
            vec![include_bytes!("../../../cluster/records/testdata/row.proof").to_vec()]
        }
        "signed_tree_head" => vec![signed_tree_head()],
        "frames" => vec![frames()],
        "attestation" => golden_proofs(&["attestation/key", "attestation/of_7"]),
        "groth16_key" | "groth16_proof" => golden_proofs(&[decoder]),
        "statement" => golden_proofs(&["statement/groth16", "statement/stark"]),
        "append_proof" => {
            let (_, proof) = append::prove(&LogHead::EMPTY, &records()).expect("they are good");
            vec![proof]
        }
        "linkage_proof" => {
            let (from, headers) = headers();
            vec![linkage::prove(&from, &headers).expect("they are good").1]
        }
        "encrypted_note" => vec![encrypted_note()],
        "note_address" => vec![keys().viewing_key().address().encode().to_vec()],
        "stark_claim" => vec![[&[0; 72][..], &[16]].concat(), vec![0; 160], vec![0; 192]],
        "zkey" => vec![
            include_bytes!("../../../zk/prover/testdata/cube.zkey").to_vec(),
            include_bytes!("../../../zk/prover/testdata/cube-empty.zkey").to_vec(),
        ],
        "stark_proof" => vec![stark_proof()],
        "time_lock" => {
            let hex = include_str!("../../../zk/work/testdata/lock-v1.hex");
            vec![bytes(&Value::from(hex.trim()))]
        }
        "text" => [
            "pyr1upt4fhkue963u6zww58greayhgd3l32mwxad9l",
            "12.5",
            "0",
            &"0a".repeat(32),
            &format!("{}@127.0.0.1:26656", "0a".repeat(32)),
        ]
        .map(Vec::from)
        .to_vec(),
        _ => {
            let prefix = format!("encoding/{decoder}");
            let all = read(golden_values);
            let all = all.as_object().expect("golden values have names");
            let own = all.iter().filter(|(name, _)| name.starts_with(&prefix));
            own.map(|(_, value)| bytes(&value["encoded"])).collect()
        }
    }
}

fn signed_tree_head() -> Vec<u8> {
    let head = TreeHead {
        format: Version::V1,
        cluster: Hash::ZERO,
        count: LeafCount::new(5),
        root: MerkleRoot::new(Hash::ZERO),
        time: TimestampMs::new(1),
    };
    head.sign(&SecretKey::from_seed(&[1; 32])).encode()
}

/// Returns golden proofs by name.
fn golden_proofs(names: &[&str]) -> Vec<Vec<u8>> {
    let golden_values = include_str!("../../../zk/testdata/golden.json");
    let golden_values: Value = serde_json::from_str(golden_values).expect("golden files are JSON");
    let hex = |name: &&str| {
        golden_values[*name]
            .as_str()
            .expect("encodings are text")
            .to_owned()
    };
    let bytes = |hex: String| decode_hex(&hex).expect("encodings are hex");
    names.iter().map(hex).map(bytes).collect()
}

/// Returns a commitment and its encrypted note.
fn encrypted_note() -> Vec<u8> {
    let keys = keys();
    let address = keys.viewing_key().address();
    let (amount, blinding) = (Units::new(7), Fr::from(8));
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let output = encrypt_note(address, amount, blinding, &mut rng);
    let output = output.expect("the key of the address is good");
    [
        &output.commitment.as_bytes()[..],
        output.ciphertext.as_bytes(),
    ]
    .concat()
}

/// Returns a claim and its proof, in the layout that the decoder splits.
fn stark_proof() -> Vec<u8> {
    // With a lower depth, the proof would have no FRI layer.
    let (index, depth) = (5u64, 32);
    let claim = |root| Inclusion::new(root, digest(1), LeafIndex::new(index), depth);
    let path: Vec<TreeDigest> = (2..34).map(digest).collect();
    let guess = claim(digest(0)).expect("depth 32 is proved");
    let root = compute_root(&guess, &path).expect("the path has 32 digests");
    let claim = claim(root).expect("depth 32 is proved");
    let proof = prove(&claim, &path).expect("the root is that of the path");
    let mut bytes = root.to_bytes().to_vec();
    bytes.extend(digest(1).to_bytes());
    bytes.extend(index.to_le_bytes());
    bytes.push(depth);
    bytes.extend(proof);
    bytes
}

/// Returns a hello without a proof, and one with a proof, which need not be valid to be
/// decoded.
fn hellos() -> [Vec<u8>; 2] {
    let bare = Hello::new(GenesisHash::ZERO);
    let proof = ValidatorProof {
        validator: PublicKey::new([1; PublicKey::BYTES]),
        signature: Signature::new([2; Signature::BYTES]),
    };
    let proven = Hello {
        proof: Some(proof),
        ..bare
    };
    [bare, proven].map(|hello| hello.encode())
}

/// Returns a hello, an empty message and a short one.
fn frames() -> Vec<u8> {
    let [hello, _] = hellos();
    let mut bytes = Vec::new();
    for frame in [&hello[..], b"", b"word"] {
        let length = u32::try_from(frame.len()).expect("a few bytes");
        bytes.extend(length.to_le_bytes());
        bytes.extend(frame);
    }
    bytes
}

/// Returns the golden values of a type, including those whose names share its prefix.
fn golden_values<T: Canonical>(decoder: &str) -> Vec<T> {
    let seeds = seeds(decoder).into_iter();
    seeds.filter_map(|seed| T::decode(&seed).ok()).collect()
}

fn block_messages() -> Vec<Vec<u8>> {
    let blocks = golden_values::<Block>("block").into_iter();
    let messages = blocks.flat_map(|block| {
        let compact = Box::new(CompactBlock::from_block(&block));
        let short = BlockMessage::ShortCompact(Box::new(compact.to_short()));
        [BlockMessage::Compact(compact).encode(), short.encode()]
    });
    messages.collect()
}

fn final_blocks() -> FinalBlocks {
    let certificates = golden_values::<Certificate>("certificate")
        .into_iter()
        .cycle();
    let pairs = golden_values::<Block>("block")
        .into_iter()
        .zip(certificates);
    let blocks = pairs.map(|(block, certificate)| FinalBlock {
        block: Box::new(block),
        certificate,
    });
    FinalBlocks(List::new(blocks.collect()).expect("a few golden values"))
}

fn tx_message() -> Vec<u8> {
    let transactions = golden_values::<Transaction>("transaction");
    let message = TxMessage::Transactions {
        batch: BatchId::new(1),
        transactions: List::new(transactions).expect("a few golden values"),
    };
    message.encode()
}
