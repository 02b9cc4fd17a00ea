//! Builds the events of actions, with names and attributes in the order of the
//! specification.

use borsh::BorshSerialize;
use pyralog_primitives::action::{Key, Name};
use pyralog_primitives::codec::{Bytes, List, encode_exact};
use pyralog_primitives::governance::VoteOption;
use pyralog_primitives::receipt::{Attribute, Event};
use pyralog_primitives::state::JournalState;
use pyralog_primitives::zk::{ShieldedKind, StatementId};
use pyralog_primitives::{
    Address, Amount, Hash, LeafCount, LeafIndex, ProposalId, RollupAccountId,
};
use pyralog_tables::Outcome;

const ACCOUNT: Name = Name::from_static("account");
const AMOUNT: Name = Name::from_static("amount");
const AUCTION: Name = Name::from_static("auction");
const COUNT: Name = Name::from_static("count");
const DATABASE: Name = Name::from_static("database");
const DIGEST: Name = Name::from_static("digest");
const FROM: Name = Name::from_static("from");
const INDEX: Name = Name::from_static("index");
const JOURNAL: Name = Name::from_static("journal");
const KEEPER: Name = Name::from_static("keeper");
const KEY: Name = Name::from_static("key");
const LOG: Name = Name::from_static("log");
const NAMESPACE: Name = Name::from_static("namespace");
const NEEDED: Name = Name::from_static("needed");
const OWNER: Name = Name::from_static("owner");
const OPTION: Name = Name::from_static("option");
const PROPOSAL: Name = Name::from_static("proposal");
const ROLLUP: Name = Name::from_static("rollup");
const ROOT: Name = Name::from_static("root");
const STATEMENT: Name = Name::from_static("statement");
const TO: Name = Name::from_static("to");
const VALIDATOR: Name = Name::from_static("validator");

pub(crate) fn transfer(from: Address, to: Address, amount: Amount) -> Event {
    let attributes = vec![
        attribute(FROM, &from),
        attribute(TO, &to),
        attribute(AMOUNT, &amount),
    ];
    event(Name::from_static("transfer"), attributes)
}

pub(crate) fn put(namespace: &Name, key: &Key) -> Event {
    event(Name::from_static("put"), entry(namespace, key))
}

pub(crate) fn delete(namespace: &Name, key: &Key) -> Event {
    event(Name::from_static("delete"), entry(namespace, key))
}

pub(crate) fn open_journal(journal: &Name, owner: Address) -> Event {
    let attributes = vec![attribute(JOURNAL, journal), attribute(OWNER, &owner)];
    event(Name::from_static("open_journal"), attributes)
}

pub(crate) fn append(journal: &Name, index: LeafIndex) -> Event {
    let attributes = vec![attribute(JOURNAL, journal), attribute(INDEX, &index)];
    event(Name::from_static("append"), attributes)
}

pub(crate) fn extend(journal: &Name, state: &JournalState) -> Event {
    let attributes = vec![
        attribute(JOURNAL, journal),
        attribute(OWNER, &state.owner),
        attribute(COUNT, &state.entries.count()),
        attribute(ROOT, &state.entries.root()),
    ];
    event(Name::from_static("extend"), attributes)
}

pub(crate) fn set_keeper(journal: &Name, keeper: Address) -> Event {
    let attributes = vec![attribute(JOURNAL, journal), attribute(KEEPER, &keeper)];
    event(Name::from_static("set_keeper"), attributes)
}

pub(crate) fn notarize(digest: Hash) -> Event {
    event(
        Name::from_static("notarize"),
        vec![attribute(DIGEST, &digest)],
    )
}

pub(crate) fn abci(from: Address) -> Event {
    event(Name::from_static("abci"), vec![attribute(FROM, &from)])
}

pub(crate) fn sql(database: &Name, from: Address, outcome: Outcome) -> Event {
    let mut attributes = vec![attribute(DATABASE, database), attribute(FROM, &from)];
    let name = match outcome {
        Outcome::Committed => Name::from_static("sql_commit"),
        Outcome::Voted { count, needed } => {
            attributes.extend([attribute(COUNT, &count), attribute(NEEDED, &needed)]);
            Name::from_static("sql_vote")
        }
    };
    event(name, attributes)
}

/// Returns the event of an action that concerns a validator, and may move tokens.
pub(crate) fn validator(
    name: &'static str,
    from: Address,
    validator: Address,
    amount: Option<Amount>,
) -> Event {
    let mut attributes = vec![attribute(FROM, &from), attribute(VALIDATOR, &validator)];
    attributes.extend(amount.map(|amount| attribute(AMOUNT, &amount)));
    event(Name::from_static(name), attributes)
}

pub(crate) fn redelegate(
    from: Address,
    source: Address,
    destination: Address,
    amount: Amount,
) -> Event {
    let attributes = vec![
        attribute(FROM, &from),
        attribute(VALIDATOR, &source),
        attribute(TO, &destination),
        attribute(AMOUNT, &amount),
    ];
    event(Name::from_static("redelegate"), attributes)
}

pub(crate) fn withdraw_rewards(to: Address, amount: Amount) -> Event {
    let attributes = vec![attribute(TO, &to), attribute(AMOUNT, &amount)];
    event(Name::from_static("withdraw_rewards"), attributes)
}

pub(crate) fn propose(from: Address, proposal: ProposalId) -> Event {
    let attributes = vec![attribute(FROM, &from), attribute(PROPOSAL, &proposal)];
    event(Name::from_static("submit_proposal"), attributes)
}

pub(crate) fn vote(from: Address, proposal: ProposalId, option: VoteOption) -> Event {
    let attributes = vec![
        attribute(FROM, &from),
        attribute(PROPOSAL, &proposal),
        attribute(OPTION, &option),
    ];
    event(Name::from_static("vote"), attributes)
}

pub(crate) fn shielded(from: Address, kind: ShieldedKind, index: LeafIndex) -> Event {
    let (name, mut attributes) = match kind {
        ShieldedKind::Shield { amount } => (
            "shield",
            vec![attribute(FROM, &from), attribute(AMOUNT, &amount)],
        ),
        ShieldedKind::Transfer => ("shielded_transfer", Vec::new()),
        ShieldedKind::Unshield { to, amount } => (
            "unshield",
            vec![attribute(TO, &to), attribute(AMOUNT, &amount)],
        ),
    };
    attributes.push(attribute(INDEX, &index));
    event(Name::from_static(name), attributes)
}

pub(crate) fn verify_proof(statement: StatementId, digest: Hash) -> Event {
    let attributes = vec![attribute(STATEMENT, &statement), attribute(DIGEST, &digest)];
    event(Name::from_static("verify_proof"), attributes)
}

pub(crate) fn create_rollup(rollup: &Name, sequencer: Address) -> Event {
    let attributes = vec![attribute(ROLLUP, rollup), attribute(FROM, &sequencer)];
    event(Name::from_static("create_rollup"), attributes)
}

/// Returns the event of an action that concerns an account of a rollup, and may move tokens.
pub(crate) fn rollup_account(
    name: &'static str,
    rollup: &Name,
    from: Address,
    account: RollupAccountId,
    amount: Option<Amount>,
) -> Event {
    let mut attributes = vec![
        attribute(ROLLUP, rollup),
        attribute(FROM, &from),
        attribute(ACCOUNT, &account),
    ];
    attributes.extend(amount.map(|amount| attribute(AMOUNT, &amount)));
    event(Name::from_static(name), attributes)
}

pub(crate) fn rollup_batch(rollup: &Name, index: LeafIndex, root: Hash) -> Event {
    let attributes = vec![
        attribute(ROLLUP, rollup),
        attribute(INDEX, &index),
        attribute(ROOT, &root),
    ];
    event(Name::from_static("rollup_batch"), attributes)
}

/// Returns the event of an action in an auction.
pub(crate) fn auction(
    name: &'static str,
    auction: &Name,
    from: Address,
    amount: Option<Amount>,
) -> Event {
    let mut attributes = vec![attribute(AUCTION, auction), attribute(FROM, &from)];
    attributes.extend(amount.map(|amount| attribute(AMOUNT, &amount)));
    event(Name::from_static(name), attributes)
}

/// Returns the event of a storage challenge, or of its response.
pub(crate) fn storage(name: &'static str, journal: &Name, from: Address, to: Address) -> Event {
    let attributes = vec![
        attribute(JOURNAL, journal),
        attribute(FROM, &from),
        attribute(TO, &to),
    ];
    event(Name::from_static(name), attributes)
}

pub(crate) fn append_batch(log: &Name, count: LeafCount, digest: Hash) -> Event {
    let attributes = vec![
        attribute(LOG, log),
        attribute(COUNT, &count),
        attribute(DIGEST, &digest),
    ];
    event(Name::from_static("append_batch"), attributes)
}

fn entry(namespace: &Name, key: &Key) -> Vec<Attribute> {
    vec![attribute(NAMESPACE, namespace), attribute(KEY, key)]
}

fn event(name: Name, attributes: Vec<Attribute>) -> Event {
    let attributes = List::new(attributes).expect("events of actions have few attributes");
    Event { name, attributes }
}

fn attribute(name: Name, value: &impl BorshSerialize) -> Attribute {
    let value = Bytes::new(encode_exact(value)).expect("an attribute has room for a key");
    Attribute { name, value }
}
