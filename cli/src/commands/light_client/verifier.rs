//! Verified reads from a node, with the trusted state on disk.
//!
//! Invariants:
//! - each returned value is checked against a header that the light client has verified, and against the request;
//! - a value of the state is never older than one returned before, nor older than the maximum age;
//! - after an attack, nothing is returned until the user deletes the evidence.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use pyralog_api::{BlockView, GenesisView, PyralogClient, ReceiptView, Subject};
use pyralog_genesis::Genesis;
use pyralog_light::{Checkpoint, LightClient, LightError, Options, TrustedState};
use pyralog_primitives::block::{Header, receipts_root};
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::light_block::LightBlock;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validator_set_proof::verify_certificate;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{DurationMs, Height, TimestampMs, TransactionId};
use pyralog_terminal::files::{Access, StagedFile};
use pyralog_terminal::{ConsoleError, genesis};

use super::LightClientError::{self, WrongResponse};
use super::provider::NodeProvider;
use crate::args::{SyncOptions, TrustLevel, TrustOptions};
use crate::commands::json_file;
use crate::commands::proofs::is_about;
use crate::context::Context;
use crate::endpoint::Endpoint;
use crate::error::CliError;
use crate::node::NodeClient;

const STATE_FILE: &str = "trusted.json";
const ATTACK_FILE: &str = "attack.json";
/// Part of the default maximum age that allows for failed rounds and for clocks.
const AGE_MARGIN: DurationMs = DurationMs::new(30_000);

pub(in crate::commands) struct Verifier {
    client: LightClient<NodeProvider>,
    node: Arc<NodeClient>,
    genesis: Genesis,
    age_max: DurationMs,
    dir: PathBuf,
    /// Set while the trusted state is a checkpoint that has not been saved.
    has_new_checkpoint: bool,
}

pub(super) fn options(args: &TrustOptions, genesis: &Genesis) -> Result<Options, LightClientError> {
    let defaults = Options::for_network(genesis);
    if let Some(max) = defaults
        .trusting_period
        .filter(|max| args.trusting_period > Some(*max))
    {
        return Err(LightClientError::TrustTooLong(max));
    }
    Ok(Options {
        trusting_period: args.trusting_period.or(defaults.trusting_period),
        accepts_attestations: args.accept_attestations || defaults.accepts_attestations,
        trust_level: match args.trust_level {
            TrustLevel::OneThird => pyralog_light::TrustLevel::OneThird,
            TrustLevel::TwoThirds => pyralog_light::TrustLevel::TwoThirds,
        },
        ..defaults
    })
}

/// Downloads the validators of a checkpoint.
pub(super) fn state_at(
    checkpoint: Checkpoint,
    genesis: &Genesis,
    node: &NodeClient,
) -> Result<TrustedState, CliError> {
    let block = light_block(node, checkpoint.height)?;
    let state = TrustedState::from_checkpoint(genesis.hash(), checkpoint, &block);
    Ok(state.map_err(|error| LightClientError::Light(error.into()))?)
}

/// Downloads a light block without verifying it.
fn light_block(node: &NodeClient, height: Height) -> Result<LightBlock, CliError> {
    let block = node
        .request(|client| client.light_block(Some(height), None))?
        .0
        .expand(None);
    let block = block.filter(|block| block.header.height == height);
    Ok(block.ok_or(WrongResponse(
        "a height other than the requested one, or an invalid validator set",
    ))?)
}

pub(super) fn now() -> TimestampMs {
    let elapsed = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    TimestampMs::new(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
}

fn require(is_true: bool, otherwise: &'static str) -> Result<(), LightClientError> {
    is_true.then_some(()).ok_or(WrongResponse(otherwise))
}

impl Verifier {
    pub(in crate::commands) fn open(
        args: &SyncOptions,
        context: &Context<'_>,
    ) -> Result<Self, CliError> {
        let genesis = genesis::read(&args.trust.genesis, context.console)?;
        let (node, dir) = (
            Arc::new(context.node()?),
            context.light_dir(genesis.hash())?,
        );
        let saved = dir.join(STATE_FILE);
        let trusted = match args.trust.checkpoint {
            Some(checkpoint) => state_at(checkpoint, &genesis, &node)?,
            None if saved.exists() => {
                json_file::read(&saved, "pyralog light sync", context.console)?
            }
            None => TrustedState::from_genesis(&genesis),
        };
        let interval = genesis.consensus().finality_delay();
        let provider = |node| NodeProvider {
            node,
            block_interval: interval,
        };
        let witnesses = args.witnesses.iter().map(|url| {
            let node = NodeClient::new(Endpoint::select(Some(url), None)?, None)?;
            Ok(provider(Arc::new(node)))
        });
        let witnesses = witnesses.collect::<Result<_, CliError>>()?;
        Ok(Self {
            client: LightClient::new(
                trusted,
                options(&args.trust, &genesis)?,
                provider(Arc::clone(&node)),
                witnesses,
            ),
            age_max: args
                .max_age
                .unwrap_or(DurationMs::new(3 * interval.get() + AGE_MARGIN.get())),
            node,
            genesis,
            dir,
            has_new_checkpoint: args.trust.checkpoint.is_some(),
        })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(in crate::commands) fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    pub(super) fn confirmations(&self) -> &[Result<(), LightError>] {
        self.client.confirmations()
    }

    /// Runs an operation of the light client, and saves its state or its evidence.
    fn run<T>(
        &mut self,
        operation: impl FnOnce(&mut LightClient<NodeProvider>, TimestampMs) -> Result<T, LightError>,
    ) -> Result<T, CliError> {
        let attack = self.dir.join(ATTACK_FILE);
        if attack.exists() {
            return Err(LightClientError::Attack(attack).into());
        }
        let before = self.client.trusted().height;
        let result = operation(&mut self.client, now());
        if self.client.trusted().height != before || (self.has_new_checkpoint && result.is_ok()) {
            self.save(STATE_FILE, self.client.trusted())?;
            self.has_new_checkpoint = false;
        }
        match result {
            Err(LightError::Diverged { evidence, .. }) => {
                self.save(ATTACK_FILE, &evidence)?;
                Err(LightClientError::Attack(attack).into())
            }
            result => Ok(result.map_err(LightClientError::from)?),
        }
    }

    fn save(&self, name: &str, value: &impl serde::Serialize) -> Result<(), ConsoleError> {
        // If this fails, so does the write below.
        let _ = fs::create_dir_all(&self.dir);
        let text = serde_json::to_string_pretty(value).expect("all keys are strings") + "\n";
        StagedFile::new(&self.dir.join(name), text.as_bytes(), Access::Default)?.replace()
    }

    fn check_age(&self, header: &Header) -> Result<(), LightClientError> {
        let (height, time, age_max) = (header.height, header.time, self.age_max);
        let is_recent = now().get().saturating_sub(time.get()) <= age_max.get();
        is_recent.then_some(()).ok_or(LightClientError::Stale {
            height,
            time,
            age_max,
        })
    }

    /// Returns the latest block of the node.
    pub(in crate::commands) fn sync(&mut self) -> Result<LightBlock, CliError> {
        let block = self.run(LightClient::sync)?;
        self.check_age(&block.header)?;
        Ok(block)
    }

    pub(super) fn verify_header(&mut self, header: &Header) -> Result<(), CliError> {
        self.run(|client, now| client.verify_header(header, now))
    }

    /// Returns the proof of a subject, without the proof of its validators.
    pub(super) fn light_proof(&mut self, subject: &Subject) -> Result<ChainProof, CliError> {
        let proof = self
            .node
            .request(|client| client.light_proof(subject.clone()))?
            .0;
        let proof = ChainProof {
            validator_set_proof: None,
            ..proof
        };
        self.check_proof(&proof, subject)?;
        Ok(proof)
    }

    /// Returns a proof file of a subject.
    pub(super) fn proof_file(&mut self, subject: &Subject) -> Result<ChainProof, CliError> {
        let proof = self.node.request(|client| client.prove(subject.clone()))?.0;
        let verified = proof.verify(&self.genesis.trust_root());
        verified.map_err(|error| LightClientError::Light(error.into()))?;
        self.check_proof(&proof, subject)?;
        Ok(proof)
    }

    fn check_proof(&mut self, proof: &ChainProof, subject: &Subject) -> Result<(), CliError> {
        require(
            is_about(proof, subject, &self.node)?,
            "the proof of another subject",
        )?;
        if matches!(subject, Subject::State { .. }) {
            require(
                proof.header.height >= self.client.trusted().height,
                "an older state than before",
            )?;
            self.check_age(&proof.header)?;
        }
        self.run(|client, now| client.verify_proof(proof, now).map(drop))
    }

    /// Returns the latest provable value of a key, with the header that commits to it. The value is that after the
    /// parent of the header.
    pub(super) fn state(
        &mut self,
        key: StateKey,
    ) -> Result<(Option<StateValue>, Header), CliError> {
        match self.light_proof(&Subject::State { key })? {
            ChainProof {
                claim: Claim::State { proof },
                header,
                ..
            } => {
                let value = proof.value().map(|value| StateValue::new(value.to_vec()));
                Ok((
                    value.transpose().expect("it is a value of the state"),
                    header,
                ))
            }
            _ => Err(WrongResponse("the proof of another subject").into()),
        }
    }

    /// Returns the parent of a verified header; `None` for the first block.
    pub(super) fn parent(&self, header: &Header) -> Result<Option<Header>, CliError> {
        let Some(height) = header.height.previous() else {
            return Ok(None);
        };
        let parent = light_block(&self.node, height)?.header;
        require(
            parent.id() == header.parent,
            "a header that is not part of the chain",
        )?;
        Ok(Some(parent))
    }

    /// Returns a block; without a height, the latest.
    pub(in crate::commands) fn block(
        &mut self,
        height: Option<Height>,
    ) -> Result<BlockView, CliError> {
        let height = match height {
            Some(height) => height,
            None => self.sync()?.header.height,
        };
        let BlockView {
            block, certificate, ..
        } = self.node.request(|client| client.block(Some(height)))?;
        require(
            block.header.height == height && block.check_body().is_ok(),
            "a block that does not match its header or the request",
        )?;
        self.verify_header(&block.header)?;
        let validators = light_block(&self.node, height)?.validators;
        let verified = verify_certificate(
            self.genesis.hash(),
            self.genesis.consensus().finality_rule(),
            &block.header,
            &certificate,
            &validators,
        );
        require(verified.is_ok(), "an invalid certificate")?;
        Ok(BlockView {
            id: block.id(),
            block,
            certificate,
        })
    }

    pub(super) fn receipts(&mut self, height: Height) -> Result<Vec<Receipt>, CliError> {
        let receipts = self.node.request(|client| client.receipts(height))?;
        let child = light_block(&self.node, Height::new(height.get().saturating_add(1)))?.header;
        require(
            receipts_root(&receipts) == child.receipts_root,
            "receipts that do not match the header",
        )?;
        self.verify_header(&child)?;
        Ok(receipts)
    }

    pub(super) fn receipt(&mut self, transaction: TransactionId) -> Result<ReceiptView, CliError> {
        match self.light_proof(&Subject::Receipt { transaction })? {
            ChainProof {
                claim: Claim::Receipt { receipt, place },
                header,
                ..
            } => Ok(ReceiptView {
                height: parent_height(&header),
                position: u32::try_from(place.index.get()).unwrap_or(u32::MAX),
                failure: pyralog_api::failure_code(&receipt),
                receipt,
            }),
            _ => Err(WrongResponse("the proof of another subject").into()),
        }
    }

    /// Returns the node's genesis document, if it is that of the network.
    pub(super) fn genesis_view(&self) -> Result<GenesisView, CliError> {
        let document = self.node.request(PyralogClient::genesis)?.document;
        let hash = self.genesis.hash();
        require(
            Genesis::parse(&document).is_ok_and(|parsed| parsed.hash() == hash),
            "the genesis document of another network",
        )?;
        Ok(GenesisView {
            hash,
            chain_id: self.genesis.chain_id().to_string(),
            document,
        })
    }
}

pub(super) fn parent_height(header: &Header) -> Height {
    Height::new(header.height.get().saturating_sub(1))
}
