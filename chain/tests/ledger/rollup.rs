//! Tests of the sequencer together with the ledger's rules for rollups.

use pyralog_chain::ActionError;
use pyralog_chain::rollup::{PriorityRequest, RegisteredAccount, RollupState};
use pyralog_genesis::Parameters;
use pyralog_primitives::action::{Action, Name};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::rollup::{
    RollupAction, RollupBatch, RollupKey, RollupOperation, RollupTransaction,
};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::zk::StatementId;
use pyralog_primitives::{
    Amount, ByteCount, Compute, DurationMs, Hash, LeafIndex, Nonce, RollupAccountId, TimestampMs,
};
use pyralog_prover::{DevCircuit, unsafe_setup};
use pyralog_rollup::{
    InvalidState, Mempool, Prover, Rejection, RollupReplica, RollupReplicaUpdate,
    SignedTransaction, UnprovedBatch,
};
use pyralog_zk::rollup::{NUMBER_LIMIT, RollupSigner, RollupSystem, TransitionError};
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use crate::action_chain::ActionChain;
use crate::fixtures::{address, key};

const NAME: Name = Name::from_static("pay");
const SEQUENCER: u8 = 1;
/// Users, in the order of their registration.
const ALICE: u8 = 2;
const BOB: u8 = 3;
const CAROL: u8 = 4;
const REQUEST_FEE: u128 = 5;

fn id(user: u8) -> RollupAccountId {
    RollupAccountId::new((user - ALICE).into())
}

fn action(action: RollupAction) -> Action {
    Action::Rollup {
        rollup: NAME,
        action: Box::new(action),
    }
}

fn create(statement: u32, delay: u64) -> Action {
    action(RollupAction::Create {
        statement: StatementId::new(statement),
        inclusion_delay: DurationMs::new(delay),
        request_fee: Amount::new(REQUEST_FEE),
    })
}

fn deposit(amount: u128) -> Action {
    action(RollupAction::Deposit {
        amount: Amount::new(amount),
    })
}

/// Returns a transaction with a fee of 1.
fn payment(from: u8, to: Option<u8>, amount: u128, nonce: u64) -> RollupTransaction {
    RollupTransaction {
        from: id(from),
        to: to.map(id),
        amount: Amount::new(amount),
        fee: Amount::new(1),
        nonce: Nonce::new(nonce),
    }
}

struct Rollup {
    chain: ActionChain,
    system: RollupSystem,
    prover: Prover,
}

impl Rollup {
    /// Creates a rollup with three accounts.
    fn new(system: RollupSystem) -> Self {
        let (statement, prover) = match system {
            RollupSystem::Snark => (
                7,
                Prover::Snark(Box::new(unsafe_setup(DevCircuit::RollupBatch).unwrap())),
            ),
            RollupSystem::Stark => (8, Prover::Stark),
        };
        let mut chain = ActionChain::new();
        chain.run(SEQUENCER, create(statement, 60_000)).unwrap();
        for user in [ALICE, BOB, CAROL] {
            let key = RollupSigner::new(system, &key(user)).key();
            chain
                .run(user, action(RollupAction::Register { key }))
                .unwrap();
        }
        Self {
            chain,
            system,
            prover,
        }
    }

    fn state(&self) -> RollupState {
        self.chain.read(&StateKey::Rollup { rollup: NAME }).unwrap()
    }

    fn replica(&self) -> RollupReplica {
        self.false_replica(|_| None)
    }

    /// Returns a replica of a state in which `replace` has replaced values.
    fn false_replica(&self, replace: impl Fn(&StateKey) -> Option<Vec<u8>>) -> RollupReplica {
        let mut replica =
            RollupReplica::new(self.chain.genesis.hash(), NAME, self.system, self.state());
        let read = |key| {
            let replaced = replace(&key).map(|value| StateValue::new(value).unwrap());
            Ok::<_, InvalidState>(replaced.or(self.chain.get(&key)))
        };
        replica
            .apply(&RollupReplicaUpdate::fetch(&NAME, replica.state(), read).unwrap())
            .unwrap();
        replica
    }

    fn sign(
        &self,
        replica: &RollupReplica,
        author: u8,
        transaction: RollupTransaction,
    ) -> SignedTransaction {
        let context = replica.signer_data(&transaction).unwrap().context;
        let signature = RollupSigner::new(self.system, &key(author))
            .sign(&transaction, context)
            .unwrap();
        SignedTransaction {
            transaction,
            signature,
        }
    }

    /// Proves the next batch of a replica, with transactions and the accounts that sign them.
    fn prove(
        &self,
        mut replica: RollupReplica,
        transactions: &[(u8, RollupTransaction)],
    ) -> RollupBatch {
        let mut mempool = Mempool::default();
        for (author, transaction) in transactions {
            mempool
                .insert(&replica, self.sign(&replica, *author, *transaction))
                .unwrap();
        }
        let batch = UnprovedBatch::build(&mut replica, &mempool)
            .unwrap()
            .unwrap();
        batch
            .prove(&self.prover, &mut ChaCha8Rng::seed_from_u64(1))
            .unwrap()
    }

    fn submit(&mut self, sender: u8, batch: &RollupBatch) -> Result<(), ActionError> {
        self.chain
            .run(sender, action(RollupAction::SubmitBatch(batch.clone())))
    }

    fn settle(&mut self, sender: u8) -> Result<(), ActionError> {
        self.submit(sender, &self.prove(self.replica(), &[]))
    }

    /// Gives Alice 100.
    fn fund(&mut self) {
        self.chain.run(ALICE, deposit(100)).unwrap();
        self.settle(SEQUENCER).unwrap();
    }

    /// Returns a valid batch that is full of transfers.
    fn full_batch(&mut self) -> RollupBatch {
        self.fund();
        let transfers = (0..self.system.batch_capacity() as u64)
            .map(|nonce| (ALICE, payment(ALICE, Some(BOB), 1, nonce)));
        self.prove(self.replica(), &transfers.collect::<Vec<_>>())
    }

    fn balances(&self) -> [u128; 3] {
        let replica = self.replica();
        [ALICE, BOB, CAROL].map(|user| replica.account(id(user)).balance().get())
    }
}

/// Returns changes of a batch with a deposit, a forced withdrawal, a transfer and a withdrawal, each with
/// the error that it causes.
fn tampered_batches(
    valid: &RollupBatch,
    signature_error: ActionError,
) -> Vec<(RollupBatch, ActionError)> {
    let with_operations = |change: &dyn Fn(&mut Vec<RollupOperation>)| {
        let mut operations = valid.operations.to_vec();
        change(&mut operations);
        RollupBatch {
            operations: List::new(operations).unwrap(),
            ..valid.clone()
        }
    };
    let with = |index: usize, operation| with_operations(&|all| all[index] = operation);
    let with_transaction =
        |index, transaction| with(index, RollupOperation::Transaction(transaction));
    let deposit = |user, amount| RollupOperation::Deposit {
        to: id(user),
        amount: Amount::new(amount),
    };
    let forced = |user, amount| RollupOperation::ForcedWithdrawal {
        from: id(user),
        amount: Amount::new(amount),
    };
    let higher_fee = RollupTransaction {
        fee: Amount::new(2),
        ..payment(ALICE, None, 9, 1)
    };
    vec![
        (
            RollupBatch {
                root: Hash::ZERO,
                ..valid.clone()
            },
            ActionError::InvalidProof,
        ),
        (
            RollupBatch {
                root: Hash::new([255; 32]),
                ..valid.clone()
            },
            ActionError::InvalidProof,
        ),
        (
            RollupBatch {
                index: LeafIndex::new(2),
                ..valid.clone()
            },
            ActionError::WrongBatchIndex,
        ),
        (with_operations(&Vec::clear), ActionError::InvalidBatch),
        (
            with_operations(&|all| all.swap(0, 1)),
            ActionError::RequestMismatch,
        ),
        (
            with_operations(&|all| all.swap(1, 2)),
            ActionError::InvalidProof,
        ),
        (with_operations(&|all| all.truncate(3)), signature_error),
        (with(0, deposit(CAROL, 41)), ActionError::RequestMismatch),
        (with(0, deposit(BOB, 40)), ActionError::RequestMismatch),
        (with(3, deposit(CAROL, 40)), ActionError::RequestMismatch),
        (with(1, forced(CAROL, 39)), ActionError::InvalidProof),
        (with(1, forced(ALICE, 100)), ActionError::RequestMismatch),
        (
            with(1, forced(CAROL, NUMBER_LIMIT.into())),
            ActionError::InvalidBatch,
        ),
        (
            with_transaction(2, payment(ALICE, Some(CAROL), 30, 0)),
            signature_error,
        ),
        (
            with_transaction(2, payment(ALICE, None, 30, 0)),
            signature_error,
        ),
        (
            with_transaction(2, payment(ALICE, Some(9), 30, 0)),
            ActionError::NoRollupAccount,
        ),
        (with_transaction(3, higher_fee), signature_error),
    ]
}

fn check_invalid_batches(system: RollupSystem, signature_error: ActionError) {
    let mut rollup = Rollup::new(system);
    rollup.fund();

    // A valid proof of a theft, for a state in which Alice has the sequencer's key.
    let thief = RegisteredAccount {
        owner: address(ALICE),
        key: RollupSigner::new(system, &key(SEQUENCER)).key(),
    };
    let alice = StateKey::RollupAccount {
        rollup: NAME,
        account: id(ALICE),
    };
    let replica = rollup.false_replica(|key| (*key == alice).then(|| thief.encode()));
    let theft = rollup.prove(replica, &[(SEQUENCER, payment(ALICE, Some(CAROL), 99, 0))]);
    assert_eq!(rollup.submit(SEQUENCER, &theft), Err(signature_error));

    rollup.chain.run(CAROL, deposit(40)).unwrap();
    rollup
        .chain
        .run(CAROL, action(RollupAction::ForceWithdrawal))
        .unwrap();
    let transactions = [
        payment(ALICE, Some(BOB), 30, 0),
        payment(ALICE, None, 10, 1),
    ];
    let valid = rollup.prove(rollup.replica(), &transactions.map(|one| (ALICE, one)));
    for (batch, error) in tampered_batches(&valid, signature_error) {
        assert_eq!(
            rollup.submit(SEQUENCER, &batch),
            Err(error),
            "{:?}",
            batch.operations
        );
    }
    assert_eq!(rollup.submit(BOB, &valid), Err(ActionError::NotSequencer));
    assert_eq!(rollup.submit(SEQUENCER, &valid), Ok(()));
    assert_eq!(
        rollup.submit(SEQUENCER, &valid),
        Err(ActionError::WrongBatchIndex)
    );
    assert_eq!(
        (rollup.balances(), rollup.state().balance.get()),
        ([58, 30, 0], 88)
    );
    let gains = [SEQUENCER, ALICE, BOB, CAROL].map(|number| rollup.chain.gain(number));
    assert_eq!(gains, [3 * 5 + 2, -100 - 5 + 10, 0, -2 * 5]);
}

#[test]
fn snark_rollup_rejects_invalid_batches() {
    check_invalid_batches(RollupSystem::Snark, ActionError::InvalidProof);
}

#[test]
fn stark_rollup_rejects_invalid_batches() {
    check_invalid_batches(RollupSystem::Stark, ActionError::InvalidRollupSignature);
}

#[test]
fn overdue_request_blocks_censoring_batches_and_anybody_can_settle_it() {
    let mut rollup = Rollup::new(RollupSystem::Stark);
    rollup.fund();
    let censoring = rollup.prove(
        rollup.replica(),
        &[(ALICE, payment(ALICE, Some(BOB), 30, 0))],
    );
    rollup.chain.run(BOB, deposit(7)).unwrap();
    let first_only = rollup.prove(rollup.replica(), &[]);
    rollup
        .chain
        .run(ALICE, action(RollupAction::ForceWithdrawal))
        .unwrap();
    let deadline = rollup.replica().pending()[0].deadline;
    rollup.chain.time = TimestampMs::new(deadline.get() - 1);
    assert_eq!(rollup.settle(ALICE), Err(ActionError::NotSequencer));

    assert_eq!(
        rollup.submit(SEQUENCER, &censoring),
        Err(ActionError::RequestOverdue)
    );
    assert_eq!(
        rollup.submit(SEQUENCER, &first_only),
        Err(ActionError::RequestOverdue)
    );
    assert_eq!(
        rollup.submit(BOB, &censoring),
        Err(ActionError::NotSequencer)
    );
    assert_eq!(rollup.settle(ALICE), Ok(()));
    // Alice has her deposit back, and has earned both request fees.
    assert_eq!(
        (rollup.chain.gain(ALICE), rollup.balances()),
        (0, [0, 7, 0])
    );
}

#[test]
fn flood_of_requests_is_settled_in_full_batches() {
    let mut rollup = Rollup::new(RollupSystem::Stark);
    let capacity = RollupSystem::Stark.batch_capacity();
    for _ in 0..=capacity {
        rollup.chain.run(ALICE, deposit(0)).unwrap();
    }
    rollup.chain.time = rollup.replica().pending()[capacity].deadline;
    assert_eq!(rollup.settle(BOB), Ok(()));
    assert_eq!(rollup.replica().pending().len(), 1);
    assert_eq!(rollup.settle(BOB), Ok(()));
    assert_eq!(rollup.chain.gain(BOB), 17 * 5);
}

#[test]
fn valid_proof_of_an_invented_deposit_is_rejected() {
    let mut rollup = Rollup::new(RollupSystem::Stark);
    rollup.chain.run(ALICE, deposit(1)).unwrap();
    let request = PriorityRequest {
        deposit: Some(Amount::new(1000)),
        ..rollup.replica().pending()[0]
    };
    let replica = rollup.false_replica(|key| {
        matches!(key, StateKey::RollupRequest { .. }).then(|| request.encode())
    });
    assert_eq!(
        rollup.submit(SEQUENCER, &rollup.prove(replica, &[])),
        Err(ActionError::RequestMismatch)
    );
}

#[test]
fn creation_registration_and_deposits_are_checked() {
    let register = |key| action(RollupAction::Register { key });
    let valid = RollupSigner::new(RollupSystem::Snark, &key(ALICE)).key();
    let mut identity = [0; 32];
    identity[0] = 1;
    let (mut chain, limit) = (ActionChain::new(), u128::from(NUMBER_LIMIT));
    for (action, result) in [
        (register(valid), Err(ActionError::UnknownRollup)),
        (create(10, 1000), Err(ActionError::UnknownStatement)),
        (create(2, 1000), Err(ActionError::WrongStatementKind)),
        (
            create(7, 30 * 86_400_000 + 1),
            Err(ActionError::InvalidPeriod),
        ),
        (create(7, 30 * 86_400_000), Ok(())),
        (create(8, 1000), Err(ActionError::RollupExists)),
        (deposit(1), Err(ActionError::NoRollupAccount)),
        (
            register(RollupKey::new(identity)),
            Err(ActionError::InvalidRollupKey),
        ),
        (register(valid), Ok(())),
        (register(valid), Err(ActionError::RollupAccountExists)),
        (deposit(u128::MAX), Err(ActionError::BalanceTooLow)),
        (deposit(limit - REQUEST_FEE), Err(ActionError::RollupFull)),
        (deposit(limit - REQUEST_FEE - 1), Ok(())),
        (action(RollupAction::ForceWithdrawal), Ok(())),
    ] {
        assert_eq!(chain.run(ALICE, action.clone()), result, "{action:?}");
    }
    for parameters in [
        Parameters {
            transaction_bytes_max: ByteCount::new(100_000),
            ..Parameters::default()
        },
        Parameters {
            block_compute_max: Compute::new(9_000_000),
            ..Parameters::default()
        },
    ] {
        assert_eq!(
            ActionChain::with_parameters(parameters).run(ALICE, create(8, 1000)),
            Err(ActionError::LimitsTooLow)
        );
    }
}

#[test]
fn mempool_admits_only_transactions_that_can_settle() {
    let mut rollup = Rollup::new(RollupSystem::Stark);
    rollup.fund();
    let (mut replica, mut mempool) = (rollup.replica(), Mempool::new(Amount::new(1)));
    let transfer = |amount, nonce| payment(ALICE, Some(BOB), amount, nonce);
    let replacement = RollupTransaction {
        fee: Amount::new(2),
        ..transfer(70, 0)
    };
    let (balance, expected, min) = (Amount::new(39), Nonce::new(1), Amount::new(1));
    for (author, transaction, result) in [
        (BOB, transfer(60, 0), Err(Rejection::InvalidSignature)),
        (
            ALICE,
            RollupTransaction {
                fee: Amount::ZERO,
                ..transfer(60, 0)
            },
            Err(Rejection::FeeTooLow { min }),
        ),
        (ALICE, transfer(60, 0), Ok(())),
        (
            ALICE,
            transfer(1, 2),
            Err(TransitionError::WrongNonce { expected }.into()),
        ),
        (
            ALICE,
            transfer(39, 1),
            Err(TransitionError::BalanceTooLow { balance }.into()),
        ),
        (ALICE, transfer(38, 1), Ok(())),
        (
            ALICE,
            transfer(70, 0),
            Err(Rejection::ReplacementUnderpriced),
        ),
        (ALICE, replacement, Ok(())),
        (ALICE, transfer(2, 1), Ok(())),
        (ALICE, replacement, Ok(())),
        (
            ALICE,
            transfer(60, 0),
            Err(Rejection::ReplacementUnderpriced),
        ),
    ] {
        assert_eq!(
            mempool.insert(&replica, rollup.sign(&replica, author, transaction)),
            result
        );
    }
    let batch = UnprovedBatch::build(&mut replica, &mempool)
        .unwrap()
        .unwrap();
    let batch = batch
        .prove(&Prover::Stark, &mut ChaCha8Rng::seed_from_u64(1))
        .unwrap();
    rollup.submit(SEQUENCER, &batch).unwrap();
    assert_eq!(rollup.balances(), [25, 72, 0]);

    // A forced withdrawal comes first, and leaves nothing for a pending transaction.
    let mut replica = rollup.replica();
    mempool.prune(&replica);
    assert!(
        UnprovedBatch::build(&mut replica, &mempool)
            .unwrap()
            .is_none()
    );
    mempool
        .insert(&replica, rollup.sign(&replica, ALICE, transfer(1, 2)))
        .unwrap();
    rollup
        .chain
        .run(ALICE, action(RollupAction::ForceWithdrawal))
        .unwrap();
    let batch = UnprovedBatch::build(&mut rollup.replica(), &mempool)
        .unwrap()
        .unwrap();
    let batch = batch
        .prove(&Prover::Stark, &mut ChaCha8Rng::seed_from_u64(1))
        .unwrap();
    rollup.submit(SEQUENCER, &batch).unwrap();
    assert_eq!(rollup.balances(), [0, 72, 0]);
}

#[test]
#[ignore = "measurement; run it with --release -- --ignored --nocapture"]
fn time_of_a_full_batch_is_reported() {
    for system in [RollupSystem::Snark, RollupSystem::Stark] {
        let mut rollup = Rollup::new(system);
        let batch = action(RollupAction::SubmitBatch(rollup.full_batch()));
        rollup
            .chain
            .measure_block(&format!("full batch, {system:?}"), SEQUENCER, vec![batch]);
    }
}
