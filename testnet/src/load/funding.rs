//! Funds the sending accounts from the development accounts.

use std::ops::Range;
use std::time::Duration;

use jsonrpsee::http_client::HttpClient;
use pyralog_api::PyralogClient;
use pyralog_genesis::Genesis;
use pyralog_keys::{AccountIndex, DEVELOPMENT_ACCOUNT_COUNT, development_key};
use pyralog_primitives::action::{ACTION_COUNT_MAX, Action};
use pyralog_primitives::{Address, Amount, Height, SecretKey};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::accounts::{Account, Accounts, FEE_MAX, SigningContext};
use super::phase::{self, Phase, Schedule};
use super::targets::Target;
use super::{LoadError, MEASURED_MAX};

/// Balance that each account receives: enough for high fees under load. The development
/// accounts can fund the maximum number of accounts.
const FUNDS: Amount = Amount::from_tokens(90);
/// Most that all accounts get together: nine tenths of what the development accounts have.
const FUNDS_TOTAL_MAX: Amount = Amount::from_tokens(9_000_000);
/// Margin in the expiry height of transfers, because another node may be that many blocks
/// ahead of the queried one.
const AHEAD_BLOCKS: u64 = 100;
/// Maximum lifetime of transfers, in blocks: more than a phase has.
const VALID_BLOCKS_MAX: u64 = 19_900;
/// Number of accounts that are queried concurrently.
const CONCURRENT_QUERIES_MAX: usize = 16;
/// Timeout of a status query, after which the node is skipped. Too low: busy nodes are
/// skipped. Too high: paused nodes delay the test.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval at which pending transactions are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the signing context from the first node that responds.
pub(super) async fn signing_context(targets: &[Target]) -> Result<SigningContext, LoadError> {
    let mut failed = LoadError::MissingBlocks;
    for target in targets {
        match query_signing_context(&target.client).await {
            Err(error @ LoadError::Node(_)) => failed = error,
            terms => return terms,
        }
    }
    Err(failed)
}

async fn query_signing_context(client: &HttpClient) -> Result<SigningContext, LoadError> {
    let status = client.node_status().await?;
    if !status.chain_id.starts_with("dev-") {
        return Err(LoadError::NotDevelopment(status.chain_id));
    }
    let genesis = client.genesis().await?;
    let genesis = Genesis::parse(&genesis.document).map_err(LoadError::Genesis)?;
    let lifetime = genesis.parameters().transaction_lifetime_blocks_max;
    let lifetime = lifetime.get().saturating_sub(AHEAD_BLOCKS);
    let lifetime = lifetime.clamp(1, VALID_BLOCKS_MAX);
    Ok(SigningContext {
        genesis: status.genesis,
        valid_until: Height::new(status.height.get() + lifetime),
    })
}

/// Waits until the responding nodes have no pending transactions, and all of them have
/// the blocks that include them. Returns the height of the last of these blocks.
pub(super) async fn wait_until_none_pending(targets: &[Target]) -> Result<Height, LoadError> {
    let end = Instant::now() + MEASURED_MAX;
    let mut last = None;
    let mut pending = 0;
    while Instant::now() < end {
        let mut stands = Vec::new();
        for target in targets {
            let status = timeout(STATUS_TIMEOUT, target.client.node_status()).await;
            if let Ok(Ok(status)) = status {
                stands.push((status.pending, status.height));
            }
        }
        pending = stands
            .iter()
            .map(|(pending, _)| *pending)
            .max()
            .unwrap_or(0);
        let heights = stands.iter().map(|(_, height)| *height);
        // A transaction that is no longer pending on a node is in a block up to its
        // height.
        if let (0, Some(highest), Some(lowest)) = (pending, heights.clone().max(), heights.min()) {
            let last = *last.get_or_insert(highest);
            if lowest >= last {
                return Ok(last);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(LoadError::Pending(pending))
}

/// Returns the accounts of these numbers with sufficient balance, and funds those that lack it. Waits
/// until all responding nodes have the transfers.
pub(super) async fn fund_accounts(
    targets: &[Target],
    numbers: Range<u32>,
) -> Result<Accounts, LoadError> {
    let terms = signing_context(targets).await?;
    let first = targets.iter().find(|target| target.takes_load);
    let client = &first.expect("there is one who is offered transfers").client;
    let keys: Vec<SecretKey> = numbers.map(key).collect();
    let share = keys.len().div_ceil(CONCURRENT_QUERIES_MAX);
    let mut asked = JoinSet::new();
    for (number, part) in keys.chunks(share).enumerate() {
        let (client, part) = (client.clone(), part.to_vec());
        asked.spawn(async move { Ok((number, read(&client, part).await?)) });
    }
    let mut parts = Vec::new();
    while let Some(part) = asked.join_next().await {
        let part: Result<_, LoadError> = part.map_err(std::io::Error::other)?;
        parts.push(part?);
    }
    parts.sort_unstable_by_key(|(number, _)| *number);
    let (mut all, mut poor) = (Vec::new(), Vec::new());
    for (account, is_poor) in parts.into_iter().flat_map(|(_, part)| part) {
        if is_poor {
            poor.push(account.key().public_key().address());
        }
        all.push(account);
    }
    send_funds(client, &poor, terms).await?;
    wait_until_none_pending(targets).await?;
    Ok(Accounts::new(all))
}

/// Returns the key of an account. Keys are the same in each run, so that accounts are
/// funded once.
fn key(number: u32) -> SecretKey {
    let mut seed = *b"pyralog load generator, account ";
    seed[28..].copy_from_slice(&number.to_le_bytes());
    SecretKey::from_seed(&seed)
}

/// Returns each account, and whether its balance is too low.
async fn read(
    client: &HttpClient,
    keys: Vec<SecretKey>,
) -> Result<Vec<(Account, bool)>, LoadError> {
    let mut accounts = Vec::new();
    for key in keys {
        let view = client.account(key.public_key().address()).await?;
        accounts.push((Account::new(key, view.nonce), view.balance < FEE_MAX));
    }
    Ok(accounts)
}

/// Pays the accounts from the development accounts in turn, many in one transaction.
async fn send_funds(
    client: &HttpClient,
    poor: &[Address],
    terms: SigningContext,
) -> Result<(), LoadError> {
    let mut rich = Vec::new();
    for index in 0..DEVELOPMENT_ACCOUNT_COUNT {
        let index = AccountIndex::new(index).expect("far below the bound");
        let key = development_key(index);
        let nonce = client.next_nonce(key.public_key().address()).await?;
        rich.push(Account::new(key, nonce));
    }
    let amount = FUNDS.min(Amount::new(
        FUNDS_TOTAL_MAX.get() / poor.len().max(1) as u128,
    ));
    for (number, together) in poor.chunks(ACTION_COUNT_MAX).enumerate() {
        let transfer = |to: &Address| Action::Transfer { to: *to, amount };
        let payer = number % rich.len();
        rich[payer].sign(together.iter().map(transfer).collect(), terms);
    }
    let mut rich = Accounts::new(rich);
    rich.queue_all();
    let phase = Phase {
        pace: Schedule::ClosedLoop { callers: 4 },
        start: Instant::now(),
        batch: 8,
        warm_up: Duration::ZERO,
        measured: MEASURED_MAX,
    };
    let outcomes = phase::run(client, &mut rich, &phase).await?;
    match outcomes.permanent_rejection() {
        Some(reason) => Err(LoadError::Funding(reason.to_owned())),
        None if outcomes.lost > 0 => Err(LoadError::Funding("without an answer".to_owned())),
        None => Ok(()),
    }
}
