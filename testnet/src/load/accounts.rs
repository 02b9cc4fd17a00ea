//! Sending accounts, each with at most one transaction in flight.
//!
//! Invariants:
//! - An account has at most one transaction in flight, and resends a rejected one before
//!   the next. So rejections never leave a nonce gap before transactions that are signed
//!   already.
//! - Accounts send in turn: after a rejection, an account waits for a whole turn before
//!   it retries.

use std::collections::VecDeque;

use pyralog_api::{Hex, SubmitOutcome};
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{Address, Amount, Compute, GenesisHash, Height, Nonce, SecretKey};

use super::inserts::InsertTable;

/// Fee limit of a transaction. The unused part is refunded.
pub(super) const FEE_MAX: Amount = Amount::from_tokens(2);
const TIP: Amount = Amount::new(10);
/// Compute of a transaction, and of each transfer in it; see the specification of
/// execution.
const TRANSACTION_COMPUTE: u64 = 2_000;
const TRANSFER_COMPUTE: u64 = 4_000;

/// Chain and expiry height for which transactions are signed.
#[derive(Clone, Copy, Debug)]
pub(super) struct SigningContext {
    pub(super) genesis: GenesisHash,
    pub(super) valid_until: Height,
}

/// Sending account.
pub(super) struct Account {
    key: SecretKey,
    /// Nonce of the first transaction in `signed`.
    nonce: u64,
    /// Signed transactions as hex, in the order of nonces.
    signed: VecDeque<Box<str>>,
    /// Set if the last request had no response, so that the next nonce is unknown.
    has_unknown_nonce: bool,
}

/// All sending accounts of a group.
pub(super) struct Accounts {
    all: Vec<Account>,
    /// Indices of accounts that have signed transactions and none in flight, in turn.
    ready: VecDeque<usize>,
}

/// Batch of transactions for one request.
pub(super) struct TransferBatch {
    pub(super) senders: Vec<usize>,
    /// Request parameters as JSON.
    pub(super) parameters: String,
}

impl Account {
    pub(super) fn new(key: SecretKey, nonce: Nonce) -> Self {
        Self {
            key,
            nonce: nonce.get(),
            signed: VecDeque::new(),
            has_unknown_nonce: false,
        }
    }

    pub(super) fn key(&self) -> &SecretKey {
        &self.key
    }

    /// Signs one more transaction with transfers, after all signed ones.
    pub(super) fn sign(&mut self, actions: Vec<Action>, terms: SigningContext) {
        let compute = transfer_compute(&actions);
        self.sign_with_compute(actions, compute, terms);
    }

    fn sign_with_compute(&mut self, actions: Vec<Action>, compute: Compute, terms: SigningContext) {
        let nonce = self.nonce + self.signed.len() as u64;
        let transaction = sign_with_compute(&self.key, Nonce::new(nonce), actions, compute, terms);
        let text = Hex(transaction).to_string();
        self.signed.push_back(text.into_boxed_str());
    }
}

impl Accounts {
    pub(super) fn new(all: Vec<Account>) -> Self {
        let turns = VecDeque::new();
        Self { all, ready: turns }
    }

    /// Splits the accounts into `count` groups that send independently.
    pub(super) fn split(self, count: usize) -> Vec<Self> {
        let mut groups: Vec<Vec<Account>> = (0..count).map(|_| Vec::new()).collect();
        for (index, account) in self.all.into_iter().enumerate() {
            groups[index % count].push(account);
        }
        groups.into_iter().map(Self::new).collect()
    }

    /// Queues every account that has a signed transaction. No request may be in flight.
    pub(super) fn queue_all(&mut self) {
        let accounts = self.all.iter().enumerate();
        let able = accounts.filter(|(_, account)| !account.signed.is_empty());
        self.ready = able.map(|(index, _)| index).collect();
    }

    pub(super) fn addresses(&self) -> Vec<Address> {
        let keys = self.all.iter().map(|account| account.key.public_key());
        keys.map(|key| key.address()).collect()
    }

    /// Signs `count` transfers of one unit, or inserts into a table, on all cores. Transactions that were
    /// signed before and not accepted are dropped, because they may have expired.
    pub(super) fn sign_all(
        &mut self,
        count: usize,
        table: Option<&InsertTable>,
        terms: SigningContext,
    ) {
        if self.all.is_empty() {
            return;
        }
        let addresses = self.addresses();
        let each = count.div_ceil(self.all.len());
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let share = self.all.len().div_ceil(threads);
        std::thread::scope(|scope| {
            for (number, part) in self.all.chunks_mut(share).enumerate() {
                let addresses = &addresses;
                scope.spawn(move || {
                    for (index, account) in part.iter_mut().enumerate() {
                        // Any other account: the receivers are spread over all accounts.
                        let to = (number * share + index) * 7 + 1;
                        let to = addresses[to % addresses.len()];
                        let amount = Amount::new(1);
                        account.signed.clear();
                        if account.has_unknown_nonce {
                            continue;
                        }
                        for _ in 0..each {
                            match table.map(|table| table.insert(addresses[number * share + index]))
                            {
                                Some((action, compute)) => {
                                    account.sign_with_compute(vec![action], compute, terms);
                                }
                                None => account.sign(vec![Action::Transfer { to, amount }], terms),
                            }
                        }
                    }
                });
            }
        });
        self.queue_all();
    }

    /// Reports whether no account can send before a response arrives.
    pub(super) fn is_idle(&self) -> bool {
        self.ready.is_empty()
    }

    /// Returns the next transactions of up to `count` accounts, one of each.
    pub(super) fn next_batch(&mut self, count: usize) -> TransferBatch {
        let senders: Vec<usize> = self.ready.drain(..count.min(self.ready.len())).collect();
        let mut parameters = String::from("[[");
        for (index, sender) in senders.iter().enumerate() {
            let comma = if index > 0 { "," } else { "" };
            let text = &self.all[*sender].signed[0];
            parameters.push_str(comma);
            parameters.push('"');
            parameters.push_str(text);
            parameters.push('"');
        }
        parameters.push_str("]]");
        TransferBatch {
            senders,
            parameters,
        }
    }

    /// Processes the outcome of an account's transaction. The account is queued again
    /// with the next transaction, or with the same one if the rejection is retryable.
    pub(super) fn on_outcome(&mut self, sender: usize, outcome: &SubmitOutcome) {
        match outcome {
            SubmitOutcome::Accepted(_) => {
                let account = &mut self.all[sender];
                account.signed.pop_front();
                account.nonce += 1;
                if !account.signed.is_empty() {
                    self.ready.push_back(sender);
                }
            }
            SubmitOutcome::Rejected {
                retryable: true, ..
            } => self.ready.push_back(sender),
            // The node would reject it again, and it blocks the later nonces.
            SubmitOutcome::Rejected { .. } => {}
        }
    }

    /// Stops these accounts: the outcome of their transactions is unknown.
    pub(super) fn on_missing_response(&mut self, senders: &[usize]) {
        for sender in senders {
            let account = &mut self.all[*sender];
            account.signed.clear();
            account.has_unknown_nonce = true;
        }
    }

    /// Queues these accounts again with the same transactions: the node accepted none,
    /// and may accept them later.
    pub(super) fn requeue(&mut self, senders: &[usize]) {
        self.ready.extend(senders);
    }
}

fn transfer_compute(actions: &[Action]) -> Compute {
    Compute::new(TRANSACTION_COMPUTE + TRANSFER_COMPUTE * actions.len() as u64)
}

/// Signs a transaction with these transfers.
pub(super) fn sign_transaction(
    key: &SecretKey,
    nonce: Nonce,
    actions: Vec<Action>,
    terms: SigningContext,
) -> Transaction {
    let compute = transfer_compute(&actions);
    sign_with_compute(key, nonce, actions, compute, terms)
}

/// Signs a transaction with these actions and this compute limit.
pub(super) fn sign_with_compute(
    key: &SecretKey,
    nonce: Nonce,
    actions: Vec<Action>,
    compute_max: Compute,
    terms: SigningContext,
) -> Transaction {
    let body = TransactionBody {
        version: Version::V1,
        genesis: terms.genesis,
        sender: key.public_key(),
        nonce,
        valid_until: terms.valid_until,
        fee_max: FEE_MAX,
        tip: TIP,
        compute_max,
        actions: List::new(actions).expect("no more than one transaction holds"),
        work: None,
    };
    body.sign(key).expect("the sender signs, and it is short")
}

#[cfg(test)]
mod tests {
    use pyralog_api::SubmitResponse;
    use pyralog_primitives::{Hash, TransactionId};

    use super::*;

    fn accounts(count: u8) -> Accounts {
        let key = |number| SecretKey::from_seed(&[number; 32]);
        let account = |number| Account::new(key(number), Nonce::new(0));
        let mut accounts = Accounts::new((0..count).map(account).collect());
        accounts.sign_all(3 * usize::from(count), None, terms());
        accounts
    }

    fn terms() -> SigningContext {
        SigningContext {
            genesis: GenesisHash::new(Hash::new([0; 32])),
            valid_until: Height::new(1),
        }
    }

    fn accepted_outcome() -> SubmitOutcome {
        let transaction = TransactionId::new(Hash::new([0; 32]));
        SubmitOutcome::Accepted(SubmitResponse {
            transaction,
            known: false,
        })
    }

    fn rejected_outcome(retryable: bool) -> SubmitOutcome {
        SubmitOutcome::Rejected {
            message: String::new(),
            reason: "busy".to_owned(),
            retryable,
            details: serde_json::Map::new(),
        }
    }

    #[test]
    fn account_sends_again_only_after_the_response() {
        let mut accounts = accounts(4);
        assert_eq!(accounts.next_batch(3).senders, [0, 1, 2]);
        assert_eq!(accounts.next_batch(3).senders, [3]);
        assert!(accounts.is_idle());
        accounts.on_outcome(2, &accepted_outcome());
        assert_eq!(accounts.next_batch(3).senders, [2]);
    }

    #[test]
    fn retryable_transaction_is_sent_again_first() {
        let mut accounts = accounts(1);
        let first = accounts.next_batch(1).parameters;
        accounts.on_outcome(0, &rejected_outcome(true));
        let again = accounts.next_batch(1).parameters;
        assert_eq!(again, first);
        accounts.on_outcome(0, &accepted_outcome());
        assert_ne!(accounts.next_batch(1).parameters, first);
    }

    #[test]
    fn permanently_rejected_transaction_is_not_sent_again() {
        let mut accounts = accounts(1);
        accounts.next_batch(1);
        accounts.on_outcome(0, &rejected_outcome(false));
        assert!(accounts.is_idle());
    }

    #[test]
    fn account_without_response_stops_sending() {
        let mut accounts = accounts(2);
        accounts.next_batch(2);
        accounts.on_missing_response(&[0]);
        accounts.on_outcome(1, &accepted_outcome());
        assert_eq!(accounts.next_batch(2).senders, [1]);
        accounts.sign_all(6, None, terms());
        assert_eq!(accounts.next_batch(2).senders, [1]);
    }

    #[test]
    fn account_stops_when_all_signed_transactions_are_sent() {
        let mut accounts = accounts(1);
        for _ in 0..3 {
            assert_eq!(accounts.next_batch(1).senders, [0]);
            accounts.on_outcome(0, &accepted_outcome());
        }
        assert!(accounts.is_idle());
    }
}
