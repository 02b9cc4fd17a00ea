//! Registry of all Pyralog decoders, each a function over bytes. Statements and connections to a
//! database are decoded and executed.
//!
//! A decoder fails if it panics, if it accepts bytes that differ from its own encoding of
//! the value, or if it uses excessive memory, which libFuzzer monitors.

pub mod connection;
mod echo;
pub mod mutation;
pub mod proofs;
pub mod statements;
pub mod values;

use pyralog_consensus::{Message, Record};
use pyralog_driver::BlockMessage;
use pyralog_driver::block_sync::{FinalBlocks, SyncMessage};
use pyralog_driver::tx_gossip::TxMessage;
use pyralog_genesis::Genesis;
use pyralog_keys::{Keystore, Mnemonic};
use pyralog_p2p::MESSAGE_BYTES_MAX;
use pyralog_primitives::block::{Block, Header};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::light_block::CompactLightBlock;
use pyralog_primitives::merkle::{ConsistencyProof, InclusionProof};
use pyralog_primitives::receipt::{Event, Receipt, ReceiptSummary};
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::state_proof::StateProof;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::tree_head::SignedTreeHead;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::{Evidence, Vote};
use pyralog_primitives::{Address, Amount, Hash, Height, PublicKey, Signature};
use pyralog_records::RowProof;
use pyralog_swarm::{FrameError, Hello, PeerAddress, frames};
use pyralog_zk::statement::Statement;

/// Fuzz target for arbitrary bytes; panics on a defect.
pub type Decoder = fn(&[u8]);

/// Decoder of SQL text, whose inputs [`mutation`] changes.
pub const STATEMENTS: &str = "statements";

/// All decoders by name. Binary decoders are named like their golden values.
pub const DECODERS: [(&str, Decoder); 49] = [
    ("append_proof", proofs::append_proof),
    ("attestation", proofs::attestation),
    ("block", check_round_trip::<Block>),
    ("block_message", check_round_trip::<BlockMessage>),
    ("certificate", check_round_trip::<Certificate>),
    ("chain_proof", check_round_trip::<ChainProof>),
    ("command", values::check_command),
    ("compact_light_block", check_round_trip::<CompactLightBlock>),
    ("connection", connection::serve_client),
    ("consistency_proof", check_round_trip::<ConsistencyProof>),
    ("encrypted_note", proofs::encrypted_note),
    ("event", check_round_trip::<Event>),
    ("evidence", check_round_trip::<Evidence>),
    ("frames", check_frames),
    ("genesis", check_round_trip::<Genesis>),
    ("genesis_text", genesis_text),
    ("header", check_round_trip::<Header>),
    ("groth16_key", proofs::groth16_key),
    ("groth16_proof", proofs::groth16_proof),
    ("hello", check_round_trip::<Hello>),
    ("inclusion_proof", check_round_trip::<InclusionProof>),
    ("keystore", keystore),
    ("linkage_proof", proofs::linkage_proof),
    ("message", check_round_trip::<Message>),
    ("mnemonic", mnemonic),
    ("note_address", proofs::note_address),
    ("receipt", check_round_trip::<Receipt>),
    ("receipt_summary", check_round_trip::<ReceiptSummary>),
    ("record", check_round_trip::<Record>),
    ("row_proof", check_round_trip::<RowProof>),
    ("stark_claim", proofs::stark_claim),
    ("stark_proof", proofs::stark_proof),
    (STATEMENTS, statements::execute_statements),
    ("signed_tree_head", check_round_trip::<SignedTreeHead>),
    ("sync_message", check_round_trip::<SyncMessage>),
    ("final_blocks", check_round_trip::<FinalBlocks>),
    ("state_key", check_round_trip::<StateKey>),
    ("state_proof", check_round_trip::<StateProof>),
    ("statement", check_round_trip::<Statement>),
    ("journal_state", check_round_trip::<JournalState>),
    ("text", check_text_values),
    ("time_lock", proofs::time_lock),
    ("transaction", check_round_trip::<Transaction>),
    ("transaction_body", check_round_trip::<TransactionBody>),
    ("tx_message", check_round_trip::<TxMessage>),
    ("validator_set", check_round_trip::<ValidatorSet>),
    ("value", values::check_value),
    ("vote", check_round_trip::<Vote>),
    ("zkey", proofs::zkey),
];

fn check_round_trip<T: Canonical>(bytes: &[u8]) {
    if let Ok(value) = T::decode(bytes) {
        assert_eq!(value.encode(), bytes, "two encodings of one value");
    }
}

fn genesis_text(bytes: &[u8]) {
    let Ok(check_text_values) = std::str::from_utf8(bytes) else {
        return;
    };
    match Genesis::parse(check_text_values) {
        Ok(genesis) => assert_eq!(Genesis::decode(&genesis.encode()).as_ref(), Ok(&genesis)),
        Err(mistakes) => assert!(!mistakes.to_string().is_empty()),
    }
}

fn keystore(bytes: &[u8]) {
    if let Ok(keystore) = Keystore::from_json(bytes) {
        let written = keystore.to_json();
        let again = Keystore::from_json(written.as_bytes()).expect("it was written by us");
        assert_eq!(again.to_json(), written);
    }
}

/// Decodes the consensus stream of a peer: a hello, then messages. Checks that no byte is
/// skipped.
fn check_frames(bytes: &[u8]) {
    let hello = frames(bytes, Hello::ENCODED_BYTES_MAX);
    if let Some(first) = hello.0.first() {
        check_round_trip::<Hello>(first);
    }
    let (messages, end) = frames(bytes, MESSAGE_BYTES_MAX);
    let mut read = Vec::new();
    for message in &messages {
        let length = u32::try_from(message.len()).expect("a message has at most 17 MiB");
        read.extend(length.to_le_bytes());
        read.extend_from_slice(message);
    }
    let rest = bytes.strip_prefix(&read[..]).expect("another was read");
    match end {
        FrameError::Ended => assert!(rest.is_empty(), "bytes were skipped"),
        FrameError::Broken(_) => assert!(!rest.is_empty(), "it ended between frames"),
        FrameError::TooLong { announced, .. } => {
            assert!(rest.starts_with(&announced.to_le_bytes()));
        }
        FrameError::SessionClosed => panic!("there is no session"),
    }
}

fn mnemonic(bytes: &[u8]) {
    let Ok(check_text_values) = std::str::from_utf8(bytes) else {
        return;
    };
    if let Ok(mnemonic) = check_text_values.parse::<Mnemonic>() {
        let phrase = mnemonic.to_phrase();
        let again = phrase.parse::<Mnemonic>().expect("it was written by us");
        assert_eq!(*again.to_phrase(), *phrase);
    }
}

/// Parses text values, and checks that each value with a unique text form prints its
/// input.
fn check_text_values(bytes: &[u8]) {
    fn check_unique_text<T: std::str::FromStr + ToString>(check_text_values: &str) {
        if let Ok(value) = check_text_values.parse::<T>() {
            assert_eq!(value.to_string(), check_text_values);
        }
    }
    let Ok(check_text_values) = std::str::from_utf8(bytes) else {
        return;
    };
    check_unique_text::<Address>(check_text_values);
    check_unique_text::<Hash>(check_text_values);
    check_unique_text::<Height>(check_text_values);
    check_unique_text::<PublicKey>(check_text_values);
    check_unique_text::<Signature>(check_text_values);
    // Amounts with trailing zeros and some addresses have several text forms.
    if let Ok(amount) = check_text_values.parse::<Amount>() {
        assert_eq!(amount.to_string().parse(), Ok(amount));
    }
    if let Ok(address) = check_text_values.parse::<PeerAddress>() {
        assert_eq!(address.to_string().parse(), Ok(address));
    }
}
