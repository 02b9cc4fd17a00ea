//! Requests whose responses are checked: against the request, a hash, or a genesis document.

use pyralog_api::{GenesisView, PyralogClient, RpcErrorKind, StatementView, Subject};
use pyralog_genesis::Genesis;
use pyralog_primitives::action::Name;
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::state_proof::StateProof;
use pyralog_primitives::zk::StatementId;
use pyralog_records::{Anchor, AnchorError, AnchoredLog};

use crate::error::Error;
use crate::node::{NodeClient, RequestError};

/// Downloads the genesis document of a node and checks it against the hash that the node
/// reports.
pub fn fetch_genesis(node: &NodeClient) -> Result<(Genesis, GenesisView), Error> {
    let view = node.request(PyralogClient::genesis)?;
    let genesis = Genesis::parse(&view.document).map_err(|mistakes| Error::InvalidGenesis {
        url: node.url().to_string(),
        mistakes,
    })?;
    let found = genesis.hash();
    if found != view.hash {
        return Err(Error::GenesisMismatch {
            url: node.url().to_string(),
            named: view.hash,
            found,
        });
    }
    Ok((genesis, view))
}

/// Returns the latest value of a key; fails if it does not exist. `what` names it without an article.
pub fn fetch_value<T: Canonical>(node: &NodeClient, key: StateKey, what: &str) -> Result<T, Error> {
    let view = node.request(|client| client.state(key, None))?;
    let value = view.value.ok_or_else(|| Error::NotFound {
        what: what.to_owned(),
        height: view.height,
    })?;
    decode_value(&value, what)
}

/// Decodes a value of the state. `what` names it in the error.
pub fn decode_value<T: Canonical>(bytes: &[u8], what: &str) -> Result<T, Error> {
    T::decode(bytes).map_err(|problem| Error::InvalidResponse {
        what: what.to_owned(),
        problem,
    })
}

/// Returns the registered statement with the highest id of those that match.
pub fn find_statement(
    node: &NodeClient,
    what: &str,
    is_match: impl Fn(&StatementView) -> bool,
) -> Result<StatementView, Error> {
    let statements = node.request(PyralogClient::statements)?.statements;
    let found = statements.into_iter().rfind(is_match);
    found.ok_or_else(|| Error::NoStatement(what.to_owned()))
}

/// Returns a registered statement.
pub fn fetch_statement(node: &NodeClient, id: StatementId) -> Result<StatementView, Error> {
    find_statement(node, &format!("statement {id}"), |statement| {
        statement.id == id
    })
}

/// Reports whether a proof is about the requested subject. It does not verify the proof:
/// the user of the file does that, with a trusted genesis document.
pub fn is_about(
    proof: &ChainProof,
    subject: &Subject,
    node: &NodeClient,
) -> Result<bool, RequestError> {
    let is_key = |proof: &StateProof, key: &StateKey| *proof.key == *key.encode();
    Ok(match (&proof.claim, subject) {
        (Claim::State { proof }, Subject::State { key }) => is_key(proof, key),
        (Claim::Receipt { receipt, .. }, Subject::Receipt { transaction }) => {
            receipt.transaction == *transaction
        }
        (
            Claim::Transaction {
                transaction: signed,
                ..
            },
            Subject::Transaction { transaction },
        ) => {
            // The claim contains the signed id, which depends on the signature.
            let block = node.request(|client| client.block(Some(proof.header.height)))?;
            let mut all = block.block.transactions.iter();
            all.any(|one| one.id() == *transaction && one.signed_id() == *signed)
        }
        (
            Claim::Event {
                event_place,
                receipt,
                ..
            },
            Subject::Event { transaction, event },
        ) => receipt.transaction == *transaction && event_place.index == *event,
        (
            Claim::JournalEntry { place, journal, .. },
            Subject::JournalEntry {
                journal: name,
                index,
            },
        ) => {
            let key = StateKey::Journal {
                journal: name.clone(),
            };
            is_key(journal, &key) && place.index == *index
        }
        _ => false,
    })
}

/// Requests the state of the journal from a node, and verifies it. Returns `None` if the chain has none.
pub fn request_anchor(
    journal: &Name,
    genesis: &Genesis,
    node: &NodeClient,
) -> Result<Option<AnchoredLog>, Error> {
    let key = StateKey::Journal {
        journal: journal.clone(),
    };
    let found = node.request(PyralogClient::node_status)?.genesis;
    if found != genesis.hash() {
        return Err(Error::OtherNetwork {
            url: node.url().to_string(),
            found,
            expected: genesis.hash(),
        });
    }
    let subject = Subject::State { key: key.clone() };
    let proof = match node.request(|client| client.prove(subject)) {
        Ok(proof) => proof.0,
        // The chain has no block yet.
        Err(RequestError::Rpc(error)) if error.kind == RpcErrorKind::NotCommitted => {
            return Ok(None);
        }
        Err(error) => return Err(error.into()),
    };
    match Anchor::verify(&proof, &genesis.trust_root()) {
        Ok(anchor) if anchor.journal == *journal => {
            let peaks = Anchor::read_peaks(&proof).ok_or(Error::ProofMismatch)?;
            Ok(Some(AnchoredLog { anchor, peaks }))
        }
        Err(AnchorError::NotAJournal) if is_absence(&proof, &key) => Ok(None),
        Ok(_) | Err(AnchorError::NotAJournal) => Err(Error::ProofMismatch),
        Err(AnchorError::Proof(problem)) => Err(Error::InvalidProof(problem)),
    }
}

/// Reports whether a verified proof shows that a key has no value.
fn is_absence(proof: &ChainProof, key: &StateKey) -> bool {
    matches!(&proof.claim, Claim::State { proof }
        if *proof.key == *key.encode() && proof.value().is_none())
}
