//! Types and resolvers for the chain.

#![allow(clippy::unused_async, reason = "all resolvers must be async")]

use std::sync::Arc;

use async_graphql::{
    Context, Error, Json, Object, Result, SimpleObject, Subscription as subscription,
};
use futures::{Stream, stream};
use pyralog_api::{
    BlockItem, Cursor, EventFilter, EventItem, EventRecord, RpcError, RpcErrorKind,
    attributes_json, failure_code,
};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::{self, Outcome};
use pyralog_primitives::{Height, TransactionId, block, transaction};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::scalars::{Address, BigInt, Hex, invalid_argument, parse};
use super::{Scope, to_graphql_error};
use crate::reads;
use crate::subscriptions::{self, Topic};

/// Status of the node.
#[derive(SimpleObject)]
struct Status {
    chain_id: String,
    /// Genesis hash, which identifies the network.
    genesis: Hex,
    /// Height of the last block that is final and durable on this node.
    height: BigInt,
    /// Lowest height that this node retains.
    oldest: BigInt,
    syncing: bool,
    /// Price of a byte and of a compute unit in the next block.
    base_fee: BigInt,
}

/// Account as of the last block.
#[derive(SimpleObject)]
struct Account {
    address: Address,
    /// Balance in smallest units; 10⁹ make a token.
    balance: BigInt,
    nonce: BigInt,
}

/// Member of the validator set.
#[derive(SimpleObject)]
struct Validator {
    name: String,
    address: Address,
    public_key: Hex,
    power: BigInt,
}

/// Entry of a namespace.
#[derive(SimpleObject)]
struct Entry {
    key: Hex,
    value: Hex,
}

/// Page of entries.
#[derive(SimpleObject)]
struct EntryPage {
    entries: Vec<Entry>,
    /// First key of the next page; null on the last.
    next: Option<Hex>,
}

struct Block {
    header: block::Header,
    transaction_count: usize,
}

struct Transaction {
    signed: transaction::Transaction,
    id: TransactionId,
    height: Height,
    position: u32,
}

struct Receipt {
    content: receipt::Receipt,
    height: Height,
    position: u32,
}

struct Event(EventRecord);

#[derive(Default)]
pub(super) struct ChainQuery;

pub(super) struct Subscription;

/// Turns a result that does not exist into `null`.
fn optional<T>(result: Result<T, RpcError>) -> Result<Option<T>, RpcError> {
    match result {
        Err(error)
            if matches!(
                error.kind,
                RpcErrorKind::NotFound | RpcErrorKind::NotCommitted
            ) =>
        {
            Ok(None)
        }
        result => result.map(Some),
    }
}

fn from_json<T: DeserializeOwned>(value: Json<Value>) -> Result<T> {
    serde_json::from_value(value.0).map_err(invalid_argument)
}

async fn read_block(scope: &Scope, height: Option<Height>) -> Result<Option<Block>> {
    let read = move |context: &_| {
        Ok(optional(reads::block(context, height))?.map(|view| Block {
            header: view.block.header,
            transaction_count: view.block.transactions.len(),
        }))
    };
    scope.read("pyralog_block", read).await
}

/// Reads some transactions of a block.
async fn read_transactions(
    scope: &Scope,
    height: Height,
    offset: u32,
    count: u32,
) -> Result<Vec<Transaction>> {
    let block = scope
        .read("pyralog_block", move |context| {
            reads::block(context, Some(height))
        })
        .await?
        .block;
    let transactions = block.transactions.into_vec().into_iter().zip(0..);
    let page =
        transactions
            .skip(offset as usize)
            .take(count as usize)
            .map(|(transaction, position)| {
                scope
                    .budget
                    .spend_bytes(usize::try_from(transaction.encoded_bytes().get())?)?;
                Ok(Transaction {
                    id: transaction.id(),
                    signed: transaction,
                    height,
                    position,
                })
            });
    page.collect()
}

async fn read_transaction(scope: &Scope, id: TransactionId) -> Result<Option<Transaction>> {
    let Some(found) = scope
        .read("pyralog_receipt", move |context| {
            optional(reads::receipt(context, id))
        })
        .await?
    else {
        return Ok(None);
    };
    Ok(read_transactions(scope, found.height, found.position, 1)
        .await?
        .pop())
}

#[Object]
impl ChainQuery {
    async fn status(&self, context: &Context<'_>) -> Result<Status> {
        let scope = Scope::of(context);
        scope.charge("pyralog_status")?;
        let status = reads::node_status(&scope.context).await;
        Ok(Status {
            chain_id: status.chain_id,
            genesis: Hex::of(status.genesis),
            height: BigInt::of(status.height),
            oldest: BigInt::of(status.oldest),
            syncing: status.syncing,
            base_fee: BigInt::of(status.base_fee.get()),
        })
    }

    /// Block of a height; without one, the last.
    async fn block(&self, context: &Context<'_>, height: Option<BigInt>) -> Result<Option<Block>> {
        read_block(
            Scope::of(context),
            height.as_ref().map(BigInt::get).transpose()?,
        )
        .await
    }

    /// Blocks below a height, the highest first; without one, the latest.
    async fn blocks(
        &self,
        context: &Context<'_>,
        before: Option<BigInt>,
        #[graphql(default = 10, validator(maximum = 100))] limit: u32,
    ) -> Result<Vec<Block>> {
        let scope = Scope::of(context);
        let end = scope.context.head().height.get() + 1;
        let end = before
            .as_ref()
            .map(BigInt::get::<Height>)
            .transpose()?
            .map_or(end, |before| before.get().min(end));
        let mut blocks = Vec::new();
        for height in (scope.context.store.oldest().get().max(1)..end)
            .rev()
            .take(limit as usize)
        {
            blocks.extend(read_block(scope, Some(Height::new(height))).await?);
        }
        Ok(blocks)
    }

    /// Transaction in a final block.
    async fn transaction(&self, context: &Context<'_>, id: Hex) -> Result<Option<Transaction>> {
        read_transaction(Scope::of(context), id.get()?).await
    }

    async fn account(&self, context: &Context<'_>, address: Address) -> Result<Account> {
        let parsed = address.get()?;
        let account = Scope::of(context)
            .read("pyralog_account", move |context| {
                reads::account(context, parsed)
            })
            .await?;
        Ok(Account {
            address: Address::of(parsed),
            balance: BigInt::of(account.balance.get()),
            nonce: BigInt::of(account.nonce),
        })
    }

    /// Validators of the last block.
    async fn validators(&self, context: &Context<'_>) -> Result<Vec<Validator>> {
        let validators = Scope::of(context)
            .read("pyralog_validators", reads::validators)
            .await?
            .validators;
        let validators = validators.into_iter().map(|validator| Validator {
            name: validator.name,
            address: Address::of(validator.address),
            public_key: Hex::of(validator.public_key),
            power: BigInt::of(validator.power),
        });
        Ok(validators.collect())
    }

    /// Entries of a namespace in key order, from a key on.
    async fn entries(
        &self,
        context: &Context<'_>,
        namespace: String,
        start: Option<Hex>,
        #[graphql(default = 10)] limit: u32,
    ) -> Result<EntryPage> {
        let (scope, namespace, start) = (
            Scope::of(context),
            parse(&namespace)?,
            start.as_ref().map(Hex::get).transpose()?,
        );
        let page = scope
            .read("pyralog_entries", move |context| {
                reads::entries(context, &namespace, start, Some(limit))
            })
            .await?;
        scope.budget.spend_bytes(
            page.entries
                .iter()
                .map(|entry| entry.key.len() + entry.value.len())
                .sum(),
        )?;
        let entries = page.entries.into_iter().map(|entry| Entry {
            key: Hex::of(entry.key),
            value: Hex::of(entry.value),
        });
        Ok(EntryPage {
            entries: entries.collect(),
            next: page.next.map(Hex::of),
        })
    }

    /// Value of a state key, such as {account: {address: "pyr1…"}}; the result of the method `pyralog_state`.
    async fn state(
        &self,
        context: &Context<'_>,
        key: Json<Value>,
        height: Option<BigInt>,
    ) -> Result<Json<Value>> {
        let (key, height) = (
            from_json(key)?,
            height.as_ref().map(BigInt::get).transpose()?,
        );
        let state = Scope::of(context)
            .read("pyralog_state", move |context| {
                reads::state(context, key, height)
            })
            .await?;
        Ok(Json(json!(state)))
    }

    /// Proof file of a subject, such as {receipt: {transaction: "…"}}; the result of the method `pyralog_prove`.
    async fn proof(&self, context: &Context<'_>, subject: Json<Value>) -> Result<Hex> {
        let subject = from_json(subject)?;
        let proof = Scope::of(context)
            .read("pyralog_prove", move |context| {
                reads::prove(context, &subject)
            })
            .await?;
        Ok(Hex::of(pyralog_api::Hex(proof)))
    }
}

/// Final block.
#[Object]
impl Block {
    async fn id(&self) -> Hex {
        Hex::of(self.header.id())
    }

    async fn height(&self) -> BigInt {
        BigInt::of(self.header.height)
    }

    /// Milliseconds since the Unix epoch.
    async fn time(&self) -> BigInt {
        BigInt::of(self.header.time)
    }

    async fn proposer(&self) -> Address {
        Address::of(self.header.proposer)
    }

    /// State root after the parent.
    async fn state_root(&self) -> Hex {
        Hex::of(self.header.state_root)
    }

    async fn transaction_count(&self) -> usize {
        self.transaction_count
    }

    /// Transactions in the order of execution.
    async fn transactions(
        &self,
        context: &Context<'_>,
        #[graphql(default = 0)] offset: u32,
        #[graphql(default = 100, validator(maximum = 1000))] limit: u32,
    ) -> Result<Vec<Transaction>> {
        read_transactions(Scope::of(context), self.header.height, offset, limit).await
    }
}

/// Transaction in a final block.
#[Object]
impl Transaction {
    async fn id(&self) -> Hex {
        Hex::of(self.id)
    }

    /// Index in the block, counted from 0.
    async fn position(&self) -> u32 {
        self.position
    }

    async fn block(&self, context: &Context<'_>) -> Result<Option<Block>> {
        read_block(Scope::of(context), Some(self.height)).await
    }

    async fn sender(&self) -> Address {
        Address::of(self.signed.body.sender.address())
    }

    async fn nonce(&self) -> BigInt {
        BigInt::of(self.signed.body.nonce)
    }

    /// List of the actions, as in JSON-RPC.
    async fn actions(&self) -> Json<Value> {
        Json(json!(self.signed.body.actions))
    }

    async fn receipt(&self, context: &Context<'_>) -> Result<Receipt> {
        let (scope, id) = (Scope::of(context), self.id);
        let receipt = scope
            .read("pyralog_receipt", move |context| {
                reads::receipt(context, id)
            })
            .await?
            .receipt;
        scope.budget.spend_bytes(receipt.encode().len())?;
        Ok(Receipt {
            content: receipt,
            height: self.height,
            position: self.position,
        })
    }
}

/// Result of a transaction.
#[Object]
impl Receipt {
    /// Fee in smallest units.
    async fn fee_paid(&self) -> BigInt {
        BigInt::of(self.content.fee_paid.get())
    }

    async fn compute_used(&self) -> BigInt {
        BigInt::of(self.content.compute_used)
    }

    /// Reason of the failure; null if the transaction has succeeded.
    async fn failure(&self) -> Option<String> {
        failure_code(&self.content)
    }

    async fn events(&self) -> Vec<Event> {
        let Outcome::Applied { events } = &self.content.outcome else {
            return Vec::new();
        };
        let record = |(event, index): (&receipt::Event, u32)| EventRecord {
            cursor: Cursor {
                height: self.height,
                position: self.position,
                event: index,
            },
            transaction: self.content.transaction,
            event: event.clone(),
        };
        events.iter().zip(0..).map(record).map(Event).collect()
    }
}

/// Event of a transaction.
#[Object]
impl Event {
    /// Position of the event; a subscription resumes after it.
    async fn cursor(&self) -> String {
        self.0.cursor.to_string()
    }

    async fn name(&self) -> &str {
        self.0.event.name.as_str()
    }

    /// Object with the attributes as strings.
    async fn attributes(&self) -> Json<Value> {
        Json(attributes_json(&self.0.event).into())
    }

    async fn transaction_id(&self) -> Hex {
        Hex::of(self.0.transaction)
    }

    async fn transaction(&self, context: &Context<'_>) -> Result<Option<Transaction>> {
        read_transaction(Scope::of(context), self.0.transaction).await
    }
}

#[subscription]
impl Subscription {
    /// Final blocks after a height; without one, from the next block on.
    async fn blocks(
        &self,
        context: &Context<'_>,
        after: Option<BigInt>,
    ) -> Result<impl Stream<Item = Result<Block>> + use<>> {
        let topic = Topic::Blocks(after.as_ref().map(BigInt::get).transpose()?);
        items(Scope::of(context), topic, |item| match item {
            BlockItem::Block {
                header,
                transactions,
                ..
            } => Ok(Block {
                header: *header,
                transaction_count: transactions as usize,
            }),
            BlockItem::Lagged { from, to } => Err(lagged(from, to)),
            BlockItem::Ended { reason } => Err(ended(&reason)),
        })
    }

    /// Events after a cursor; without one, from the next block on.
    async fn events(
        &self,
        context: &Context<'_>,
        name: Option<String>,
        address: Option<Address>,
        after: Option<String>,
    ) -> Result<impl Stream<Item = Result<Event>> + use<>> {
        let filter = EventFilter {
            name: name.as_deref().map(parse).transpose()?,
            address: address.as_ref().map(Address::get).transpose()?,
        };
        let topic = Topic::Events(filter, after.as_deref().map(parse).transpose()?);
        items(Scope::of(context), topic, |item| match item {
            EventItem::Event(record) => Ok(Event(record)),
            EventItem::Lagged { from, to } => Err(lagged(from, to)),
            EventItem::Ended { reason } => Err(ended(&reason)),
        })
    }
}

fn items<I: DeserializeOwned, T>(
    scope: &Arc<Scope>,
    topic: Topic,
    convert: fn(I) -> Result<T>,
) -> Result<impl Stream<Item = Result<T>> + use<I, T>> {
    let mut items =
        subscriptions::subscribe(&scope.context, &scope.caller, topic).map_err(to_graphql_error)?;
    let parse =
        move |item: Box<serde_json::value::RawValue>| convert(serde_json::from_str(item.get())?);
    Ok(stream::poll_fn(move |context| {
        items.poll_recv(context).map(|item| item.map(parse))
    }))
}

fn lagged(from: Height, to: Height) -> Error {
    let message = format!("heights {from} to {to} are pruned on this node; subscribe after {to}");
    to_graphql_error(
        RpcError::new(RpcErrorKind::Pruned, "pruned", message).with_detail("to", json!(to)),
    )
}

fn ended(reason: &str) -> Error {
    let message =
        format!("the subscription has ended ({reason}); subscribe again after the last item");
    to_graphql_error(RpcError::transient(
        RpcErrorKind::Internal,
        "ended",
        message,
    ))
}
