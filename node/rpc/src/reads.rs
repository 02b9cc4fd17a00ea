//! Read methods: blocks, state, proofs.

use pyralog_api::{
    AccountView, BlockView, ConfirmationsView, EntriesView, EntryView, Limits, NodeStatus,
    ReceiptView, RpcError, RpcErrorKind, ShieldedActionsView, SimulationResult, StateView,
    StatementView, StatementsView, Subject, ValidatorView, ValidatorsView, decode_state_value,
    failure_code,
};
use pyralog_chain::Simulator;
use pyralog_chain::membership::ValidatorState;
use pyralog_chain::shielded::ShieldedPool;
use pyralog_genesis::Genesis;
use pyralog_primitives::action::{Key, Name};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::light_block::{CompactLightBlock, LightBlock};
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Height, LeafIndex, TransactionId};
use pyralog_store::ViewError;
use pyralog_store::replica::{Prover, ViewReader};

use crate::context::RpcContext;
use crate::errors::{
    history_error, internal_error, missing_block_error, missing_transaction_error, proof_error,
    read_error, simulation_error,
};
use crate::query::{QUERY_COUNT_MAX, QUERY_TIMEOUT};
use crate::rate_limit::PRICES;
use crate::submit::SUBMIT_COUNT_MAX;
use crate::wait::WAIT_MAX;

/// Maximum number of entries per response.
const ENTRIES_COUNT_MAX: u32 = 100;
/// Maximum number of shielded actions per response; each takes about 750 bytes.
const SHIELDED_ACTION_COUNT_MAX: usize = 256;

pub(crate) async fn node_status(context: &RpcContext) -> NodeStatus {
    // Read the pool first: a transaction that has left it is then in a block up to the
    // head.
    let counts = context.pool.counts().await.unwrap_or_default();
    let pending = counts.transactions + counts.uncommitted;
    let head = context.head();
    let consensus = head.rules.config.consensus.current;
    NodeStatus {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        chain_id: context.genesis.chain_id().to_string(),
        genesis: context.genesis.hash(),
        consensus: if context.is_under_cometbft {
            "cometbft".to_owned()
        } else {
            consensus.kind().to_string()
        },
        finality: consensus.finality_text(),
        head_height: context.feed.best_height(),
        height: head.height,
        block: head.block,
        time: head.time,
        state_root: head.state_root,
        oldest: context.store.oldest(),
        syncing: context.is_syncing(),
        stall: context.health.stall(),
        peers: u32::try_from(context.peers().len()).unwrap_or(u32::MAX),
        pending: u32::try_from(pending).unwrap_or(u32::MAX),
        // Simulations run on the last final block, and the next block follows the head.
        base_fee: head.chain.base_fee.max(counts.base_fee),
        suggested_tip: counts.suggested_tip,
        validator: context.validator.filter(|_| {
            !context
                .is_standby
                .load(std::sync::atomic::Ordering::Relaxed)
        }),
    }
}

pub(crate) fn block(context: &RpcContext, height: Option<Height>) -> Result<BlockView, RpcError> {
    let head = context.head().height;
    let height = height.unwrap_or(head);
    let missing = || missing_block_error(height, head, context.store.oldest());
    let block = context.store.block(height).map_err(read_error)?;
    let certificate = context.store.certificate(height).map_err(read_error)?;
    let (block, certificate) = block.zip(certificate).ok_or_else(missing)?;
    Ok(BlockView {
        id: certificate.block_id(),
        block,
        certificate,
    })
}

pub(crate) fn receipts(context: &RpcContext, height: Height) -> Result<Vec<Receipt>, RpcError> {
    let receipts = context.store.receipts(height).map_err(read_error)?;
    receipts
        .ok_or_else(|| missing_block_error(height, context.head().height, context.store.oldest()))
}

pub(crate) fn receipt(context: &RpcContext, id: TransactionId) -> Result<ReceiptView, RpcError> {
    let missing = || missing_transaction_error(context.store.oldest());
    let location = context.store.transaction_location(id).map_err(read_error)?;
    let location = location.ok_or_else(missing)?;
    let receipt = context.store.receipt(location).map_err(read_error)?;
    let receipt = receipt.ok_or_else(missing)?;
    Ok(ReceiptView {
        height: location.height,
        position: location.position,
        failure: failure_code(&receipt),
        receipt,
    })
}

pub(crate) fn confirmations(
    context: &RpcContext,
    id: TransactionId,
) -> Result<Option<ConfirmationsView>, RpcError> {
    // The branch first: a block leaves it only after it has reached the store.
    let branch = context.feed.branch();
    let location = context.store.transaction_location(id).map_err(read_error)?;
    let in_branch = || {
        branch
            .iter()
            .find(|block| block.contains(id))
            .map(|block| block.height())
    };
    let height = location.map(|location| location.height).or_else(in_branch);
    Ok(height.map(|height| ConfirmationsView {
        height,
        confirmations: context.feed.best_height().since(height).unwrap_or_default(),
        is_final: location.is_some(),
    }))
}

pub(crate) fn account(context: &RpcContext, address: Address) -> Result<AccountView, RpcError> {
    let view = view(context)?;
    let value = view
        .get(&StateKey::Account { address })
        .map_err(read_error)?;
    let account = value.map_or(Ok(AccountState::default()), |value| {
        AccountState::decode(&value).map_err(|error| internal_error("reading an account", &error))
    })?;
    Ok(AccountView {
        address,
        balance: account.balance,
        nonce: account.nonce,
        height: view.head().height,
    })
}

fn view(context: &RpcContext) -> Result<pyralog_store::View, RpcError> {
    context.store.view().map_err(|error| match error {
        ViewError::Read(error) => read_error(error),
        ViewError::NotInitialized => internal_error("reading the store", &error),
    })
}

pub(crate) fn state(
    context: &RpcContext,
    key: StateKey,
    height: Option<Height>,
) -> Result<StateView, RpcError> {
    let view = view(context)?;
    let head = view.head().height;
    let height = height.unwrap_or(head);
    let value = view.get_at(&key, height);
    let value = value.map_err(|error| history_error(&error, head))?;
    let decoded = value
        .as_ref()
        .and_then(|value| decode_state_value(&key, value));
    Ok(StateView {
        key,
        value,
        decoded,
        height,
    })
}

pub(crate) fn entries(
    context: &RpcContext,
    namespace: &Name,
    start: Option<Key>,
    limit: Option<u32>,
) -> Result<EntriesView, RpcError> {
    let limit = limit.unwrap_or(ENTRIES_COUNT_MAX);
    if limit == 0 || limit > ENTRIES_COUNT_MAX {
        let message = format!("invalid limit {limit}; use a number from 1 to {ENTRIES_COUNT_MAX}");
        let failure = RpcError::new(RpcErrorKind::LimitExceeded, "too_many_entries", message);
        return Err(failure.with_detail("limit", ENTRIES_COUNT_MAX));
    }
    let view = view(context)?;
    let start = start.unwrap_or_else(|| Key::new(Vec::new()).expect("nothing is short enough"));
    // Read an additional entry to detect whether there is another page.
    let found = view.entries(namespace, &start, limit as usize + 1);
    let mut entries: Vec<EntryView> = found
        .map_err(read_error)?
        .into_iter()
        .map(|entry| EntryView {
            key: entry.key,
            value: entry.value,
        })
        .collect();
    let next = (entries.len() > limit as usize)
        .then(|| entries.pop())
        .flatten();
    Ok(EntriesView {
        entries,
        next: next.map(|entry| entry.key),
        height: view.head().height,
    })
}

pub(crate) fn statements(context: &RpcContext) -> StatementsView {
    let rules = &context.head().rules;
    let registry = &rules.statements;
    let statements = registry.iter().map(|registered| StatementView {
        id: registered.statement.id,
        kind: registered.relation.kind().to_owned(),
        key: registered.key_hash(),
        compute: registered.statement.compute(),
    });
    StatementsView {
        statements: statements.collect(),
        shielded: registry.shielded_statement(),
        shielded_deposit: rules.config.shielded_deposit(),
    }
}

pub(crate) fn shielded_actions(
    context: &RpcContext,
    start: LeafIndex,
) -> Result<ShieldedActionsView, RpcError> {
    let view = view(context)?;
    let invalid = |error| internal_error("reading the shielded pool", &error);
    let pool = match view.get(&StateKey::ShieldedPool).map_err(read_error)? {
        Some(value) => ShieldedPool::decode(&value).map_err(invalid)?,
        None => ShieldedPool::default(),
    };
    let indexes = (start.get()..pool.action_count.get()).map(LeafIndex::new);
    let actions = indexes.take(SHIELDED_ACTION_COUNT_MAX).map(|index| {
        let value = view.get(&StateKey::ShieldedAction { index });
        let value = value.map_err(read_error)?;
        Canonical::decode(value.as_deref().unwrap_or_default()).map_err(invalid)
    });
    Ok(ShieldedActionsView {
        actions: actions.collect::<Result<_, _>>()?,
        count: pool.action_count,
        root: pool.root,
        balance: pool.balance,
        height: view.head().height,
    })
}

pub(crate) fn simulate(
    context: &RpcContext,
    body: &TransactionBody,
) -> Result<SimulationResult, RpcError> {
    let view = view(context)?;
    let height = view.head().height;
    let trial = Simulator {
        rules: context.head().rules.clone(),
        height,
        time: context.head().time,
    };
    let simulation = trial.simulate(ViewReader(view), body);
    let simulation = simulation.map_err(|error| simulation_error(&error))?;
    Ok(SimulationResult {
        deposit: simulation.deposit,
        refund: simulation.refund,
        height,
        base_fee: simulation.base_fee,
        failure: failure_code(&simulation.receipt),
        receipt: simulation.receipt,
    })
}

fn require_certificates(context: &RpcContext) -> Result<(), RpcError> {
    if context.is_under_cometbft {
        let message = "CometBFT decides the blocks of this network, so they have no certificates and no proofs";
        return Err(RpcError::new(
            RpcErrorKind::NotFound,
            "no_certificates",
            message,
        ));
    }
    Ok(())
}

pub(crate) fn light_block(
    context: &RpcContext,
    height: Option<Height>,
    base: Option<Height>,
) -> Result<CompactLightBlock, RpcError> {
    require_certificates(context)?;
    let head = context.head();
    let height = height.unwrap_or(head.height);
    if let Some(above) = [Some(height), base]
        .into_iter()
        .flatten()
        .find(|height| *height > head.height)
    {
        return Err(missing_block_error(
            above,
            head.height,
            context.store.oldest(),
        ));
    }
    let BlockView {
        block, certificate, ..
    } = block(context, Some(height))?;
    let state = ViewReader(view(context)?);
    let set_after = |height: Height| {
        let set = head
            .rules
            .validators
            .at(&state, head.height, Height::new(height.get() + 1));
        set.map_err(|error| internal_error("reading a validator set", &error))
    };
    let light_block = LightBlock {
        header: block.header,
        certificate,
        validators: set_after(Height::new(height.get() - 1))?,
        next_validators: set_after(height)?,
    };
    Ok(light_block.compact(base.map(set_after).transpose()?.as_ref()))
}

pub(crate) fn prove(context: &RpcContext, subject: &Subject) -> Result<ChainProof, RpcError> {
    prove_with(context, &context.prover(), subject)
}

pub(crate) fn light_proof(context: &RpcContext, subject: &Subject) -> Result<ChainProof, RpcError> {
    prove_with(context, &context.prover().without_validator_sets(), subject)
}

fn prove_with(
    context: &RpcContext,
    prover: &Prover,
    subject: &Subject,
) -> Result<ChainProof, RpcError> {
    require_certificates(context)?;
    let proof = match subject {
        Subject::State { key } => prover.prove_state(key),
        Subject::Transaction { transaction } => prover.prove_transaction(*transaction),
        Subject::Receipt { transaction } => prover.prove_receipt(*transaction),
        Subject::Event { transaction, event } => prover.prove_event(*transaction, *event),
        Subject::JournalEntry { journal, index } => {
            let journal = StateKey::Journal {
                journal: journal.clone(),
            };
            prover.prove_journal_entry(&journal, *index)
        }
    };
    proof.map_err(|error| proof_error(&error, context.head().height))
}

pub(crate) fn validators(context: &RpcContext) -> Result<ValidatorsView, RpcError> {
    let head = context.head();
    let read = |key: &StateKey| context.store.get(key);
    let validators = validator_views(&context.genesis, &head.rules.validators.last, read);
    Ok(ValidatorsView {
        height: head.height,
        validators: validators.map_err(read_error)?,
    })
}

/// Returns the members of a set, with their names from the state or else from genesis.
pub fn validator_views<E>(
    genesis: &Genesis,
    set: &ValidatorSet,
    read: impl Fn(&StateKey) -> Result<Option<StateValue>, E>,
) -> Result<Vec<ValidatorView>, E> {
    let members = set.iter().map(|member| {
        let address = member.key.address();
        let value = read(&StateKey::Validator { validator: address })?;
        let record = value.and_then(|value| ValidatorState::decode(&value).ok());
        let name = record.map(|record| record.name.to_string()).or_else(|| {
            let mut all = genesis.validators().iter();
            Some(
                all.find(|validator| validator.public_key == member.key)?
                    .name
                    .to_string(),
            )
        });
        Ok(ValidatorView {
            name: name.unwrap_or_default(),
            address,
            public_key: member.key,
            power: member.power,
        })
    });
    members.collect()
}

pub(crate) fn limits(context: &RpcContext) -> Limits {
    let settings = &context.settings;
    Limits {
        body_bytes_max: settings.body_bytes_max,
        response_bytes_max: settings.response_bytes_max,
        batch_count_max: settings.batch_count_max,
        connection_count_max: settings.connection_count_max,
        connections_per_address_max: settings.connections_per_address_max,
        unsent_bytes_max: settings.unsent_bytes_max,
        subscription_count_max: settings.subscription_count_max,
        subscription_total_max: settings.subscription_total_max,
        rate_limit: settings.rate_limit,
        puzzle_bits: settings.puzzle_bits,
        free_rate: settings.free_rate,
        prices: PRICES.to_vec(),
        submit_count_max: SUBMIT_COUNT_MAX,
        entries_count_max: ENTRIES_COUNT_MAX as usize,
        wait_max: WAIT_MAX,
        query_timeout: QUERY_TIMEOUT,
        query_count_max: QUERY_COUNT_MAX,
        parameters: context.head().rules.config.parameters,
    }
}
