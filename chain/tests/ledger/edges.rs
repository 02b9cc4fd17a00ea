//! Boundary tests of the transaction rules: the limit itself is valid, one more is
//! rejected with the specific error, and nothing else changes.

use std::sync::Arc;

use pyralog_chain::{
    ActionError, Application, CheckError, InvalidBlock, InvalidTransaction, Ledger,
};
use pyralog_genesis::{Genesis, Parameters};
use pyralog_primitives::action::{Action, Key, Name, Value, Writers};
use pyralog_primitives::block::{Block, tx_root};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::merkle::{Extension, NodePosition, Peaks};
use pyralog_primitives::receipt::{Event, Outcome};
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::transaction::{Transaction, TransactionBody, TransactionError};
use pyralog_primitives::{
    Address, Amount, BlockId, ByteCount, Compute, Domain, GenesisHash, Height, LeafCount, Nonce,
    PublicKey,
};

use crate::fixtures::{
    MemoryStore, address, body, commit_next_block, draft, genesis, key, new_ledger, unsigned,
};

const AMPLE_MEMORY: ByteCount = ByteCount::new(1 << 30);

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn pay(to: u8, units: u128) -> Action {
    Action::Transfer {
        to: address(to),
        amount: Amount::new(units),
    }
}

fn put(namespace: &str, bytes: usize) -> Action {
    Action::Put {
        namespace: name(namespace),
        key: Key::new(vec![1]).unwrap(),
        value: Value::new(vec![7; bytes]).unwrap(),
    }
}

/// Returns a network of three accounts with a million tokens each.
fn three_account_genesis(parameters: Parameters) -> Genesis {
    genesis(3, Amount::from_tokens(1_000_000), parameters)
}

/// Submits a transaction in the next block, both built and validated, and returns the
/// error. An invalid transaction must change nothing.
fn submit_transaction(
    genesis: &Genesis,
    ledger: &mut Ledger<MemoryStore>,
    transaction: Transaction,
) -> Option<InvalidTransaction> {
    let (parent, height) = (ledger.info().block, ledger.info().height);
    let frame = |ledger: &mut Ledger<MemoryStore>, transactions: Vec<Transaction>| {
        let draft = draft(genesis, parent, height);
        ledger
            .prepare_proposal(&parent, draft, &mut transactions.into_iter())
            .unwrap()
    };
    let empty = frame(ledger, vec![]);
    let built = frame(ledger, vec![transaction.clone()]);
    let mut block = Block::clone(&empty.block);
    block.header.tx_root = tx_root([transaction.signed_id()]);
    block.transactions = List::new(vec![transaction]).unwrap();
    let checked = ledger.process_proposal(Arc::new(block), &|_| true);
    let Some((_, reason)) = built.skipped.first() else {
        assert_eq!(checked, Ok(built.id));
        return None;
    };
    assert_eq!(built.id, empty.id, "nothing else changes");
    let refused = InvalidBlock::Transaction {
        index: 0,
        reason: reason.clone(),
    };
    assert_eq!(checked, Err(CheckError::Invalid(refused)));
    Some(reason.clone())
}

/// Returns the error of a new ledger for a changed transaction body.
fn transaction_error(change: impl FnOnce(&mut TransactionBody)) -> Option<InvalidTransaction> {
    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, _) = new_ledger(&genesis, AMPLE_MEMORY);
    let mut body = body(&genesis, 1, 0, vec![pay(2, 5)]);
    change(&mut body);
    submit_transaction(&genesis, &mut ledger, unsigned(body))
}

#[test]
fn valid_transaction_is_accepted() {
    assert_eq!(transaction_error(|_| {}), None);
}

#[test]
fn nonces_are_consecutive() {
    let (nonce, next) = (Nonce::new(1), Nonce::new(0));
    let ahead = transaction_error(|body| body.nonce = nonce);
    assert_eq!(ahead, Some(InvalidTransaction::NonceAhead { nonce, next }));
    let last = transaction_error(|body| body.nonce = Nonce::new(u64::MAX));
    assert!(
        matches!(last, Some(InvalidTransaction::NonceTooLow { .. })),
        "there is none after it"
    );

    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
    let first = unsigned(body(&genesis, 1, 0, vec![pay(2, 5)]));
    commit_next_block(&genesis, &mut ledger, &memory, vec![first.clone()]);
    let again = submit_transaction(&genesis, &mut ledger, first);
    let (nonce, next) = (Nonce::new(0), Nonce::new(1));
    assert_eq!(again, Some(InvalidTransaction::NonceTooLow { nonce, next }));
}

#[test]
fn transaction_is_valid_until_its_expiry_height() {
    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
    commit_next_block(&genesis, &mut ledger, &memory, vec![]);
    let with = |height| {
        let mut body = body(&genesis, 1, 0, vec![pay(2, 5)]);
        body.valid_until = Height::new(height);
        unsigned(body)
    };
    // The next block has height 2.
    assert_eq!(submit_transaction(&genesis, &mut ledger, with(2)), None);
    let expired = InvalidTransaction::Expired {
        valid_until: Height::new(1),
        height: Height::new(2),
    };
    assert_eq!(
        submit_transaction(&genesis, &mut ledger, with(1)),
        Some(expired)
    );
    assert_eq!(submit_transaction(&genesis, &mut ledger, with(1002)), None);
    let too_long = InvalidTransaction::ValidTooLong {
        valid_until: Height::new(1003),
        max: Height::new(1002),
    };
    assert_eq!(
        submit_transaction(&genesis, &mut ledger, with(1003)),
        Some(too_long)
    );
}

#[test]
fn fee_max_covers_maximum_fee_and_balance_covers_fee_max() {
    let genesis = three_account_genesis(Parameters::default());
    let sample = unsigned(body(&genesis, 1, 0, vec![pay(2, 5)]));
    let worst = 100 * (u128::from(sample.encoded_bytes().get()) + 50_000) + 10;
    assert_eq!(
        transaction_error(|body| body.fee_max = Amount::new(worst)),
        None
    );
    let low = InvalidTransaction::FeeTooLow {
        fee_max: Amount::new(worst - 1),
        needed: Amount::new(worst),
        base_fee: Amount::new(100),
    };
    let refused = transaction_error(|body| body.fee_max = Amount::new(worst - 1));
    assert_eq!(refused, Some(low));
    // The maximum fee for this much compute overflows.
    let refused = transaction_error(|body| {
        body.tip = Amount::MAX;
        body.fee_max = Amount::MAX;
    });
    let Some(InvalidTransaction::FeeTooLow { needed, .. }) = refused else {
        panic!("{refused:?}");
    };
    assert_eq!(needed, Amount::MAX);
    let all = Amount::from_tokens(1_000_000);
    assert_eq!(transaction_error(|body| body.fee_max = all), None);
    let more = Amount::new(all.get() + 1);
    let cannot = InvalidTransaction::CannotPay {
        balance: all,
        fee_max: more,
    };
    assert_eq!(transaction_error(|body| body.fee_max = more), Some(cannot));
}

#[test]
fn compute_is_limited_per_transaction_and_block() {
    let least = |given| {
        transaction_error(move |body| {
            body.compute_max = Compute::new(given);
            body.fee_max = Amount::from_tokens(900_000);
        })
    };
    assert_eq!(least(2000), None);
    let (given, min) = (Compute::new(1999), Compute::new(2000));
    assert_eq!(
        least(1999),
        Some(InvalidTransaction::TooLittleCompute { given, min })
    );
    let left = Compute::new(50_000_000);
    assert_eq!(least(left.get()), None);
    let given = Compute::new(left.get() + 1);
    assert_eq!(
        least(given.get()),
        Some(InvalidTransaction::NoComputeLeft { given, left })
    );
}

#[test]
fn size_is_limited_per_transaction_and_block() {
    let parameters = Parameters {
        block_bytes_max: ByteCount::new(128 * 1024),
        transaction_bytes_max: ByteCount::new(40_000),
        ..Parameters::default()
    };
    let genesis = three_account_genesis(parameters);
    let (mut ledger, _) = new_ledger(&genesis, AMPLE_MEMORY);
    let of_length = |sender, nonce, length: u64| {
        let with = |value| {
            let mut body = body(&genesis, sender, nonce, vec![put("a", value)]);
            body.fee_max = Amount::from_tokens(10);
            body.compute_max = Compute::new(1_000_000);
            unsigned(body)
        };
        let around = with(0).encoded_bytes().get();
        with(usize::try_from(length - around).unwrap())
    };
    let max = ByteCount::new(40_000);
    assert_eq!(
        submit_transaction(&genesis, &mut ledger, of_length(1, 0, 40_000)),
        None
    );
    let bytes = ByteCount::new(40_001);
    let refused = submit_transaction(&genesis, &mut ledger, of_length(1, 0, 40_001));
    assert_eq!(refused, Some(InvalidTransaction::TooLarge { bytes, max }));

    // The block has 88 KiB for transactions.
    let left = 88 * 1024 - 2 * 40_000;
    let mut last = |length| {
        let transactions = vec![
            of_length(1, 0, 40_000),
            of_length(1, 1, 40_000),
            of_length(1, 2, length),
        ];
        let parent = BlockId::ZERO;
        let draft = draft(&genesis, parent, Height::new(0));
        let built = ledger
            .prepare_proposal(&parent, draft, &mut transactions.into_iter())
            .unwrap();
        built.skipped.into_iter().next().map(|(_, reason)| reason)
    };
    assert_eq!(last(left), None);
    let no_room = InvalidTransaction::NoRoomLeft {
        bytes: ByteCount::new(left + 1),
        left: ByteCount::new(left),
    };
    assert_eq!(last(left + 1), Some(no_room));
}

/// Returns the error of a block with this signed transaction, whose signature is not
/// verified yet.
fn process_unverified(
    transaction: Transaction,
    genesis: &Genesis,
) -> Result<BlockId, CheckError<std::convert::Infallible>> {
    let (mut ledger, _) = new_ledger(genesis, AMPLE_MEMORY);
    let draft = draft(genesis, BlockId::ZERO, Height::new(0));
    let empty = ledger
        .prepare_proposal(&BlockId::ZERO, draft, &mut std::iter::empty())
        .unwrap();
    let mut block = Block::clone(&empty.block);
    block.header.tx_root = tx_root([transaction.signed_id()]);
    block.transactions = List::new(vec![transaction]).unwrap();
    ledger.process_proposal(Arc::new(block), &|_| false)
}

/// Returns a block of two transactions: the first already verified, the second forged.
fn process_second_forged(
    genesis: &Genesis,
    first: TransactionBody,
) -> Result<BlockId, CheckError<std::convert::Infallible>> {
    let (mut ledger, _) = new_ledger(genesis, AMPLE_MEMORY);
    let draft = draft(genesis, BlockId::ZERO, Height::new(0));
    let empty = ledger.prepare_proposal(&BlockId::ZERO, draft, &mut std::iter::empty());
    let mut second = first.clone();
    second.nonce = Nonce::new(1);
    let pair = vec![unsigned(first), unsigned(second)];
    let mut block = Block::clone(&empty.unwrap().block);
    let checked = pair[0].signed_id();
    block.header.tx_root = tx_root(pair.iter().map(Transaction::signed_id));
    block.transactions = List::new(pair).unwrap();
    ledger.process_proposal(Arc::new(block), &move |id| *id == checked)
}

#[test]
fn unverified_transactions_are_fully_checked() {
    let genesis = three_account_genesis(Parameters::default());
    let good = body(&genesis, 1, 0, vec![pay(2, 5)]);
    assert!(process_unverified(good.clone().sign(&key(1)).unwrap(), &genesis).is_ok());
    let reason = |transaction| match process_unverified(transaction, &genesis) {
        Err(CheckError::Invalid(InvalidBlock::Transaction { index: 0, reason })) => reason,
        other => panic!("{other:?}"),
    };
    let signed = |change: &dyn Fn(&mut TransactionBody)| {
        let mut body = good.clone();
        change(&mut body);
        body.sign(&key(1)).unwrap()
    };
    let refused = process_second_forged(&genesis, good.clone());
    let Err(CheckError::Invalid(InvalidBlock::Transaction { index, .. })) = refused else {
        panic!("{refused:?}");
    };
    assert_eq!(index, 1, "the first was checked before");
    let foreign = reason(signed(&|body| body.genesis = GenesisHash::ZERO));
    assert!(matches!(
        foreign,
        InvalidTransaction::Malformed(TransactionError::WrongNetwork { .. })
    ));
    let idle = reason(signed(&|body| body.actions = List::default()));
    assert_eq!(
        idle,
        InvalidTransaction::Malformed(TransactionError::NoAction)
    );
    let tip = reason(signed(&|body| {
        body.tip = Amount::new(body.fee_max.get() + 1);
    }));
    assert!(matches!(
        tip,
        InvalidTransaction::Malformed(TransactionError::TipAboveFee { .. })
    ));
    let forged = reason(unsigned(good.clone()));
    assert!(matches!(
        forged,
        InvalidTransaction::Malformed(TransactionError::BadSignature(_))
    ));
    let mut other = good;
    // The identity element, for which any signature verifies.
    let mut neutral = [0; 32];
    neutral[0] = 1;
    other.sender = PublicKey::new(neutral);
    let weak = reason(unsigned(other));
    assert!(matches!(
        weak,
        InvalidTransaction::Malformed(TransactionError::WeakSender(_))
    ));
}

/// Returns the outcome of a transaction's actions after other transactions.
fn run_actions(
    before: Vec<(u8, Action)>,
    sender: u8,
    actions: Vec<Action>,
) -> Result<(), (u16, ActionError)> {
    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
    let mut nonces = [0; 4];
    let mut send = |sender: u8, actions| {
        let nonce = &mut nonces[usize::from(sender)];
        *nonce += 1;
        unsigned(body(&genesis, sender, *nonce - 1, actions))
    };
    let mut transactions: Vec<Transaction> = before
        .into_iter()
        .map(|(sender, action)| send(sender, vec![action]))
        .collect();
    transactions.push(send(sender, actions));
    let batch = commit_next_block(&genesis, &mut ledger, &memory, transactions);
    match &batch.receipts.last().unwrap().outcome {
        Outcome::Applied { .. } => Ok(()),
        Outcome::Failed { action, code } => Err((*action, ActionError::from_code(*code).unwrap())),
    }
}

#[test]
fn reserved_fee_cannot_be_transferred() {
    // A million tokens, minus the maximum fee.
    let spendable = 1_000_000_000_000_000 - 100_000_000;
    assert_eq!(run_actions(vec![], 1, vec![pay(2, spendable)]), Ok(()));
    let all = run_actions(vec![], 1, vec![pay(2, spendable + 1)]);
    assert_eq!(all, Err((0, ActionError::BalanceTooLow)));
    let in_parts = run_actions(vec![], 1, vec![pay(2, spendable), pay(3, 1)]);
    assert_eq!(in_parts, Err((1, ActionError::BalanceTooLow)));
    let overflow = run_actions(vec![], 1, vec![pay(2, u128::MAX), pay(2, u128::MAX)]);
    assert_eq!(overflow, Err((0, ActionError::BalanceTooLow)));
    assert_eq!(run_actions(vec![], 1, vec![pay(1, spendable)]), Ok(()));
    let to_oneself = run_actions(vec![], 1, vec![pay(1, spendable + 1)]);
    assert_eq!(to_oneself, Err((0, ActionError::BalanceTooLow)));
}

#[test]
fn first_writer_owns_namespace() {
    let mine = vec![(1, put("a", 3))];
    let delete = || Action::Delete {
        namespace: name("a"),
        key: Key::new(vec![1]).unwrap(),
    };
    let foreign = Err((0, ActionError::ForeignNamespace));
    assert_eq!(run_actions(mine.clone(), 1, vec![put("a", 4)]), Ok(()));
    assert_eq!(run_actions(mine.clone(), 2, vec![put("a", 4)]), foreign);
    assert_eq!(run_actions(mine.clone(), 2, vec![put("b", 4)]), Ok(()));
    assert_eq!(run_actions(mine.clone(), 2, vec![delete()]), foreign);
    assert_eq!(run_actions(mine, 1, vec![delete()]), Ok(()));
    let unknown = Err((0, ActionError::UnknownKey));
    assert_eq!(run_actions(vec![], 1, vec![delete()]), unknown);
    let twice = run_actions(vec![(1, put("a", 3))], 1, vec![delete(), delete()]);
    assert_eq!(twice, Err((1, ActionError::UnknownKey)));
}

#[test]
fn journal_must_be_opened_before_append() {
    let open = |writers| Action::OpenJournal {
        journal: name("j"),
        writers,
    };
    let append = || Action::Append {
        journal: name("j"),
        entry: Value::new(vec![1]).unwrap(),
    };
    let unknown = Err((0, ActionError::UnknownJournal));
    assert_eq!(run_actions(vec![], 1, vec![append()]), unknown);
    assert_eq!(
        run_actions(vec![], 1, vec![open(Writers::Owner), append()]),
        Ok(())
    );
    let owned = vec![(1, open(Writers::Owner))];
    let foreign = Err((0, ActionError::ForeignJournal));
    assert_eq!(run_actions(owned.clone(), 2, vec![append()]), foreign);
    let exists = Err((0, ActionError::JournalExists));
    assert_eq!(run_actions(owned, 2, vec![open(Writers::Anyone)]), exists);
    let shared = vec![(1, open(Writers::Anyone))];
    assert_eq!(run_actions(shared, 2, vec![append(), append()]), Ok(()));
}

/// Returns an extension whose entries have hashes of their positions.
fn extension(from: u64, to: u64) -> Extension {
    let root = |position: NodePosition| {
        let (level, index) = position.to_parts();
        Ok::<_, ()>(Domain::MerkleNode.hash(&(u64::from(level) << 32 | index).to_le_bytes()))
    };
    let entries = Extension::new(LeafCount::new(from), LeafCount::new(to), root);
    entries.unwrap().unwrap()
}

#[test]
fn only_the_keeper_extends_an_off_chain_journal() {
    let open = |writers| Action::OpenJournal {
        journal: name("j"),
        writers,
    };
    let kept = open(Writers::Keeper(address(2)));
    let extend = |from, to| Action::Extend {
        journal: name("j"),
        entries: extension(from, to),
    };
    let append = Action::Append {
        journal: name("j"),
        entry: Value::new(vec![1]).unwrap(),
    };
    let set_keeper = |number| Action::SetKeeper {
        journal: name("j"),
        keeper: address(number),
    };
    let foreign = Err((0, ActionError::ForeignJournal));
    let moved = Err((0, ActionError::EntryCountMismatch));
    let wrong_kind = Err((0, ActionError::WrongJournalType));
    let before = vec![(1, kept), (2, extend(0, 5))];
    assert_eq!(run_actions(before.clone(), 2, vec![extend(5, 11)]), Ok(()));
    // The owner and strangers are not the keeper.
    for other in [1, 3] {
        assert_eq!(
            run_actions(before.clone(), other, vec![extend(5, 11)]),
            foreign
        );
    }
    // A gap, an overlap, and the same extension again.
    for (from, to) in [(6, 11), (4, 11), (0, 5)] {
        assert_eq!(
            run_actions(before.clone(), 2, vec![extend(from, to)]),
            moved
        );
    }
    assert_eq!(
        run_actions(before.clone(), 2, vec![append.clone()]),
        wrong_kind
    );
    assert_eq!(run_actions(before.clone(), 2, vec![set_keeper(3)]), foreign);
    let replaced = [before, vec![(1, set_keeper(3))]].concat();
    assert_eq!(
        run_actions(replaced.clone(), 2, vec![extend(5, 6)]),
        foreign
    );
    assert_eq!(run_actions(replaced, 3, vec![extend(5, 6)]), Ok(()));
    let stored = vec![(1, open(Writers::Owner))];
    assert_eq!(
        run_actions(stored.clone(), 1, vec![extend(0, 1)]),
        wrong_kind
    );
    assert_eq!(run_actions(stored, 1, vec![set_keeper(1)]), wrong_kind);
    let unknown = Err((0, ActionError::UnknownJournal));
    assert_eq!(run_actions(vec![], 1, vec![extend(0, 1)]), unknown);
}

#[test]
fn first_notarization_is_retained() {
    let notarize = || Action::Notarize {
        digest: Domain::MerkleLeaf.hash(b"a document"),
    };
    assert_eq!(run_actions(vec![], 1, vec![notarize()]), Ok(()));
    let again = Err((0, ActionError::AlreadyNotarized));
    assert_eq!(
        run_actions(vec![(1, notarize())], 2, vec![notarize()]),
        again
    );
}

#[test]
fn action_above_compute_limit_fails() {
    let genesis = three_account_genesis(Parameters::default());
    let with = |compute| {
        let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
        let mut body = body(&genesis, 1, 0, vec![pay(2, 5), pay(3, 5)]);
        body.compute_max = Compute::new(compute);
        let batch = commit_next_block(&genesis, &mut ledger, &memory, vec![unsigned(body)]);
        let receipt = batch.receipts[0].clone();
        (receipt.compute_used.get(), receipt.outcome)
    };
    let (used, outcome) = with(10_000);
    assert_eq!(used, 10_000);
    assert!(matches!(outcome, Outcome::Applied { .. }));
    let failed = Outcome::Failed {
        action: 1,
        code: ActionError::ComputeExceeded.code(),
    };
    assert_eq!(with(9_999), (9_999, failed));
}

#[test]
fn codes_and_reasons_match_specification() {
    let page = concat!(
        include_str!("../../../docs/src/spec/execution.md"),
        include_str!("../../../docs/src/spec/membership.md"),
        include_str!("../../../docs/src/spec/proofs.md"),
        include_str!("../../../docs/src/spec/rollup.md"),
        include_str!("../../../docs/src/spec/auction.md"),
        include_str!("../../../docs/src/spec/storage.md"),
        include_str!("../../../docs/src/spec/append-batch.md"),
        include_str!("../../../docs/src/spec/light-client.md"),
        include_str!("../../../docs/src/spec/abci.md"),
        include_str!("../../../docs/src/spec/shared.md")
    );
    for error in ActionError::ALL {
        let row = format!("| {} | `{}` |", error.code(), error.reason());
        assert!(page.contains(&row), "{row}");
        assert_eq!(ActionError::from_code(error.code()), Some(error));
    }
}

type Attributes<S> = Vec<(S, Vec<u8>)>;

/// Returns the events of a transaction of account 1: names, and attributes with their
/// values.
fn emitted_events(actions: Vec<Action>) -> Vec<(String, Attributes<String>)> {
    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
    let transaction = unsigned(body(&genesis, 1, 0, actions));
    let batch = commit_next_block(&genesis, &mut ledger, &memory, vec![transaction]);
    let Outcome::Applied { events } = &batch.receipts[0].outcome else {
        panic!("{:?}", batch.receipts[0]);
    };
    let attributes = |event: &Event| {
        let attributes = event.attributes.iter();
        attributes
            .map(|a| (a.name.to_string(), a.value.to_vec()))
            .collect()
    };
    let events = events.iter();
    events
        .map(|event| (event.name.to_string(), attributes(event)))
        .collect()
}

/// Returns the encoding of a text.
fn bytes(value: &str) -> Vec<u8> {
    let mut bytes = u32::try_from(value.len()).unwrap().to_le_bytes().to_vec();
    bytes.extend(value.as_bytes());
    bytes
}

#[test]
fn events_match_specification() {
    let (space, journal) = (name("a"), name("j"));
    let entry_key = Key::new(vec![1]).unwrap();
    let entry = Value::new(vec![9]).unwrap();
    let digest = Domain::MerkleLeaf.hash(b"a document");
    let append = || Action::Append {
        journal: name("j"),
        entry: entry.clone(),
    };
    let found = emitted_events(vec![
        pay(2, 5),
        put("a", 3),
        Action::Delete {
            namespace: space.clone(),
            key: entry_key.clone(),
        },
        Action::OpenJournal {
            journal: journal.clone(),
            writers: Writers::Owner,
        },
        append(),
        append(),
        Action::Notarize { digest },
    ]);

    let mut key_bytes = 1u32.to_le_bytes().to_vec();
    key_bytes.push(1);
    let expected: Vec<(&str, Attributes<&str>)> = vec![
        (
            "transfer",
            vec![
                ("from", address(1).as_bytes().to_vec()),
                ("to", address(2).as_bytes().to_vec()),
                ("amount", 5u128.to_le_bytes().to_vec()),
            ],
        ),
        (
            "put",
            vec![("namespace", bytes("a")), ("key", key_bytes.clone())],
        ),
        (
            "delete",
            vec![("namespace", bytes("a")), ("key", key_bytes)],
        ),
        (
            "open_journal",
            vec![
                ("journal", bytes("j")),
                ("owner", address(1).as_bytes().to_vec()),
            ],
        ),
        (
            "append",
            vec![("journal", bytes("j")), ("index", vec![0; 8])],
        ),
        (
            "append",
            vec![
                ("journal", bytes("j")),
                ("index", 1u64.to_le_bytes().to_vec()),
            ],
        ),
        ("notarize", vec![("digest", digest.as_bytes().to_vec())]),
    ];
    check_events(&found, expected);
}

#[test]
fn events_of_off_chain_journals_match_specification() {
    let mut kept = Peaks::default();
    assert!(kept.extend(&extension(0, 5)));
    let found = emitted_events(vec![
        Action::OpenJournal {
            journal: name("k"),
            writers: Writers::Keeper(address(1)),
        },
        Action::Extend {
            journal: name("k"),
            entries: extension(0, 5),
        },
        Action::SetKeeper {
            journal: name("k"),
            keeper: address(2),
        },
    ]);
    let expected: Vec<(&str, Attributes<&str>)> = vec![
        (
            "open_journal",
            vec![
                ("journal", bytes("k")),
                ("owner", address(1).as_bytes().to_vec()),
            ],
        ),
        (
            "extend",
            vec![
                ("journal", bytes("k")),
                ("owner", address(1).as_bytes().to_vec()),
                ("count", 5u64.to_le_bytes().to_vec()),
                ("root", kept.root().get().as_bytes().to_vec()),
            ],
        ),
        (
            "set_keeper",
            vec![
                ("journal", bytes("k")),
                ("keeper", address(2).as_bytes().to_vec()),
            ],
        ),
    ];
    check_events(&found, expected);
}

/// Compares events with the expected ones and with the table of the specification.
fn check_events(found: &[(String, Attributes<String>)], expected: Vec<(&str, Attributes<&str>)>) {
    let expected: Vec<(String, Attributes<String>)> = expected
        .into_iter()
        .map(|(event, attributes)| {
            let attributes = attributes.into_iter();
            let named = attributes.map(|(name, value)| (name.to_owned(), value));
            (event.to_owned(), named.collect())
        })
        .collect();
    assert_eq!(found, expected);
    let page = include_str!("../../../docs/src/spec/execution.md");
    for (event, attributes) in found {
        let names: Vec<String> = attributes
            .iter()
            .map(|(name, _)| format!("`{name}`"))
            .collect();
        let cell = format!("`{event}`: {}", names.join(", "));
        assert!(page.contains(&cell), "{cell}");
    }
}

#[test]
fn compute_is_known_before_execution() {
    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
    let actions = vec![pay(2, 5), put("a", 77)];
    let known = pyralog_chain::transaction_compute(&actions);
    let transaction = unsigned(body(&genesis, 1, 0, actions));
    let batch = commit_next_block(&genesis, &mut ledger, &memory, vec![transaction]);
    assert_eq!(batch.receipts[0].compute_used, known);
}

#[test]
fn never_funded_account_is_not_stored() {
    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
    let transaction = unsigned(body(&genesis, 1, 0, vec![pay(99, 0)]));
    let batch = commit_next_block(&genesis, &mut ledger, &memory, vec![transaction]);
    let address = address(99);
    assert_eq!(batch.write_set.get(&StateKey::Account { address }), None);
}

#[test]
fn proposer_receives_tips_and_rest_of_fee_is_burned() {
    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
    let transaction = unsigned(body(&genesis, 1, 0, vec![pay(2, 5)]));
    let bytes = u128::from(transaction.encoded_bytes().get());
    commit_next_block(&genesis, &mut ledger, &memory, vec![transaction]);
    let burned = 100 * (bytes + 6000);
    let balance = |address: Address| {
        let key = StateKey::Account { address };
        let value = memory.0.borrow().get(&key).cloned().unwrap();
        AccountState::decode(&value).unwrap().balance.get()
    };
    let million = 1_000_000_000_000_000;
    assert_eq!(balance(address(1)), million - 5 - burned - 10);
    assert_eq!(balance(address(2)), million + 5);
    assert_eq!(balance(address(200)), 10);
}

#[test]
fn simulation_changes_nothing_and_predicts_result() {
    let genesis = three_account_genesis(Parameters::default());
    let (mut ledger, memory) = new_ledger(&genesis, AMPLE_MEMORY);
    let body = body(&genesis, 1, 0, vec![pay(2, 5), put("a", 100)]);
    let before = ledger.counts();
    let simulation = ledger.check_transaction(&BlockId::ZERO, &body).unwrap();
    assert_eq!(ledger.counts(), before);
    assert_eq!(simulation.base_fee, Amount::new(100));
    let batch = commit_next_block(&genesis, &mut ledger, &memory, vec![unsigned(body.clone())]);
    assert_eq!(batch.receipts, [simulation.receipt]);
    let next = ledger.info().block;
    let used = ledger
        .check_transaction(&next, &body)
        .unwrap_err()
        .to_string();
    assert_eq!(used, "nonce too low: 0, the next nonce is 1");
}
