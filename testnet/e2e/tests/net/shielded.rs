//! The shielded pool on a network of processes, under load and faults.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jsonrpsee::http_client::HttpClient;
use pyralog_api::{Hex, PyralogClient, RpcError, TransactionStatus};
use pyralog_chain::ChainConfig;
use pyralog_chain::membership::Economy;
use pyralog_chain::shielded::ShieldedPool;
use pyralog_chain::transaction_compute;
use pyralog_genesis::{ConsensusKind, Genesis, GenesisValidator};
use pyralog_kit::scaled;
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::{Canonical, List, Version};
use pyralog_primitives::state::{AccountState, ChainState, StateKey};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::zk::{Groth16Proof, ShieldedKind, StatementId};
use pyralog_primitives::{
    Amount, BlockCount, DurationMs, GenesisHash, Height, LeafIndex, Nonce, SecretKey,
};
use pyralog_prover::notes::{Payment, Wallet, WalletSeed};
use pyralog_prover::{CircuitKey, DevCircuit, unsafe_setup};
use pyralog_testnet::Account;
use pyralog_testnet::net::{AcknowledgedTransaction, Net};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::nets::TestNet;
use crate::payments::{client, pay};

/// Maximum number of wallets. In each round, every wallet pays the next one.
const WALLET_COUNT_MAX: usize = 10;
const FEE: Amount = Amount::from_tokens(1);
const SHIELDED: Amount = Amount::from_tokens(10_000);
const WAIT: DurationMs = DurationMs::new(50_000);

/// Proved transaction, and the key that must sign it.
struct Unsigned {
    body: TransactionBody,
    key: SecretKey,
}

/// Wallets, and the prover that they share.
struct Users {
    wallets: Vec<Wallet>,
    scanned_count: u64,
    key: Arc<CircuitKey>,
    genesis: GenesisHash,
    deposit: Amount,
    rng: ChaCha8Rng,
}

impl Users {
    /// Starts to prove a transaction of a wallet, on another thread.
    fn prove(
        &mut self,
        [from, to]: [usize; 2],
        kind: ShieldedKind,
        amount: Amount,
    ) -> tokio::task::JoinHandle<Unsigned> {
        let mut seed = [0; 32];
        self.rng.fill_bytes(&mut seed);
        let signer = match kind {
            ShieldedKind::Shield { .. } => shielding_key(),
            _ => SecretKey::from_seed(&seed),
        };
        let (network, sender) = (self.genesis, signer.public_key());
        let to = *self.wallets[to].keys().viewing_key().address();
        let payment = Payment {
            network,
            sender,
            kind,
            fee: FEE,
            deposit: self.deposit,
            to,
            amount,
        };
        let transfer = self.wallets[from]
            .build_transfer(&payment, &mut self.rng)
            .unwrap();
        let (key, mut rng) = (Arc::clone(&self.key), ChaCha8Rng::from_seed(seed));
        tokio::task::spawn_blocking(move || {
            let proof = Groth16Proof::new(key.prove(transfer.circuit(), &mut rng).unwrap());
            let action = Action::Shielded(Box::new(transfer.to_action(StatementId::new(1), proof)));
            let body = TransactionBody {
                version: Version::V1,
                genesis: network,
                sender,
                nonce: Nonce::new(0),
                valid_until: Height::FIRST,
                fee_max: FEE,
                tip: Amount::ZERO,
                compute_max: transaction_compute([&action]),
                actions: List::new(vec![action]).unwrap(),
                work: None,
            };
            Unsigned { body, key: signer }
        })
    }

    /// Scans the new actions, and checks that the notes add up to the balance of the pool.
    async fn scan(&mut self, client: &HttpClient) {
        let page = client
            .shielded_actions(LeafIndex::new(self.scanned_count))
            .await
            .unwrap();
        self.scanned_count = page.count.get();
        for wallet in &mut self.wallets {
            page.actions
                .iter()
                .for_each(|action| wallet.scan(action).unwrap());
            assert_eq!(wallet.root(), page.root);
        }
        let balances = self.wallets.iter().map(Wallet::balance);
        assert_eq!(Amount::checked_sum(balances), Some(page.balance));
    }
}

fn shielding_key() -> SecretKey {
    pyralog_keys::development_key(pyralog_keys::AccountIndex::new(2).unwrap())
}

async fn sign(client: &HttpClient, Unsigned { mut body, key }: Unsigned) -> Transaction {
    let height = client.node_status().await.unwrap().height;
    body.valid_until = height.after(BlockCount::new(1_000)).unwrap();
    body.nonce = client.next_nonce(body.sender.address()).await.unwrap();
    body.sign(&key).unwrap()
}

/// Submits transactions while public transfers run, and waits until all are final.
async fn commit(net: &Net, proofs: Vec<tokio::task::JoinHandle<Unsigned>>) {
    let client = client(net, "validator-0");
    let mut bodies = Vec::new();
    for proof in proofs {
        while !proof.is_finished() {
            pay(net, "validator-1", 1).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        bodies.push(proof.await.unwrap());
    }
    let mut ids = Vec::new();
    for body in bodies {
        let transaction = Hex(sign(&client, body).await);
        ids.push(
            client
                .submit_transaction(transaction)
                .await
                .unwrap()
                .transaction,
        );
    }
    for id in ids {
        let status = client.wait_transaction(id, WAIT, None).await.unwrap();
        assert!(
            matches!(status, TransactionStatus::Final { failure: None, .. }),
            "{status:?}"
        );
        let acknowledged = AcknowledgedTransaction::from_status(id, &status).unwrap();
        net.record_acknowledged(&[acknowledged]).unwrap();
    }
}

/// Returns the sum of all balances, of the pool, of the deposits and of the burned fees.
async fn supply(client: &HttpClient, genesis: &Genesis) -> Amount {
    let validators = genesis.validators().iter().map(GenesisValidator::address);
    let addresses: BTreeSet<_> = genesis
        .accounts()
        .keys()
        .copied()
        .chain(validators)
        .collect();
    let accounts = addresses
        .into_iter()
        .map(|address| StateKey::Account { address });
    let (height, mut amounts) = (client.node_status().await.unwrap().height, Vec::new());
    for key in accounts.chain([StateKey::Chain, StateKey::Economy, StateKey::ShieldedPool]) {
        let value = client.state(key.clone(), Some(height)).await.unwrap().value;
        amounts.extend(value.map(|value| match key {
            StateKey::Chain => ChainState::decode(&value).unwrap().burned,
            StateKey::Economy => Economy::decode(&value).unwrap().deposits,
            StateKey::ShieldedPool => ShieldedPool::decode(&value).unwrap().balance,
            _ => AccountState::decode(&value).unwrap().balance,
        }));
    }
    Amount::checked_sum(amounts).unwrap()
}

#[tokio::test]
async fn private_transfers_conserve_the_supply_while_a_validator_crashes() {
    let count: usize = scaled(4, 4);
    let wallet_count = WALLET_COUNT_MAX.min(count / 2);
    let mut test = TestNet::up("shielded", ConsensusKind::Tendermint, 0).await;
    let node = client(&test.net, "validator-0");
    let genesis = Genesis::parse(&node.genesis().await.unwrap().document).unwrap();
    let supply_before = supply(&node, &genesis).await;
    let wallet = |seed| Wallet::new(&WalletSeed::new([seed; 32]));
    let mut users = Users {
        wallets: (0..).take(wallet_count).map(wallet).collect(),
        scanned_count: 0,
        key: Arc::new(unsafe_setup(DevCircuit::Transfer).unwrap()),
        genesis: genesis.hash(),
        deposit: ChainConfig::of(&genesis).shielded_deposit(),
        rng: ChaCha8Rng::seed_from_u64(1),
    };

    let kind = ShieldedKind::Shield { amount: SHIELDED };
    let proofs = (0..wallet_count).map(|one| users.prove([one, one], kind, SHIELDED));
    commit(&test.net, proofs.collect()).await;
    users.scan(&node).await;
    let double_spend = users.prove([0, 0], ShieldedKind::Transfer, FEE);

    let start = Instant::now();
    for round in 0..count / wallet_count {
        // The restarted validator verifies the proofs of the blocks that it has missed.
        if round % 10 == 0 {
            test.net.kill("validator-3").await.unwrap();
        } else if round % 10 == 1 {
            test.net.restart("validator-3").await.unwrap();
        }
        let proofs = (0..wallet_count).map(|from| {
            let amount = Amount::from_tokens(1 + users.rng.next_u64() % 50);
            users.prove(
                [from, (from + 1) % wallet_count],
                ShieldedKind::Transfer,
                amount,
            )
        });
        commit(&test.net, proofs.collect()).await;
        users.scan(&node).await;
    }
    println!("{count} private transfers in {:.0?}", start.elapsed());

    let double_spend = Hex(sign(&node, double_spend.await.unwrap()).await);
    let error = node.submit_transaction(double_spend).await.unwrap_err();
    assert_eq!(
        RpcError::from_client_error(&error).unwrap().reason,
        "note_spent"
    );
    let (to, amount) = (Account::development(3).address(), Amount::from_tokens(100));
    let before = node.account(to).await.unwrap().balance;
    let proof = users.prove([0, 0], ShieldedKind::Unshield { to, amount }, Amount::ZERO);
    commit(&test.net, vec![proof]).await;
    users.scan(&node).await;
    assert_eq!(
        node.account(to).await.unwrap().balance.checked_sub(before),
        Some(amount)
    );

    test.net.restart_all().await.unwrap();
    test.assert_healthy().await;
    assert_eq!(
        supply(&client(&test.net, "validator-3"), &genesis).await,
        supply_before
    );
    test.down().await;
}
