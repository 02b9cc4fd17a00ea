//! Verified reads from a node, with the trusted state on disk.
//!
//! Invariants:
//! - each returned value is checked against a header that the light client has verified, and against the request;
//! - a value of the state is never older than one returned before, nor older than the maximum age;
//! - after an attack, nothing is returned until the user deletes the evidence.

mod provider;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use pyralog_api::{AccountView, BlockView, GenesisView, PyralogClient, ReceiptView, Subject};
use pyralog_genesis::{Genesis, format_period, format_time};
use pyralog_io::file::{Access, write_atomically};
use pyralog_light::{Checkpoint, LightClient, LightError, Options, TrustLevel, TrustedState};
use pyralog_primitives::Address;
use pyralog_primitives::block::{Header, receipts_root};
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::light_block::LightBlock;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::AccountState;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validator_set_proof::verify_certificate;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{DurationMs, Height, TimestampMs, TransactionId};
use pyralog_records::{ProvedRow, RowProof};

use self::LightClientError::WrongResponse;
use self::provider::NodeProvider;
use crate::endpoint::NodeUrl;
use crate::error::{Error, read_file};
use crate::node::NodeClient;
use crate::queries::is_about;

/// Maximum size of the file with the trusted state, which has all validators.
const STATE_BYTES_MAX: usize = 1 << 20;
const STATE_FILE: &str = "trusted.json";
const ATTACK_FILE: &str = "attack.json";
/// Part of the default maximum age that allows for failed rounds and for clocks.
const AGE_MARGIN: DurationMs = DurationMs::new(30_000);

/// Reason why the light client does not trust a response.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum LightClientError {
    #[error(transparent)]
    Light(#[from] LightError),
    #[error(
        "attack detected: two nodes have proved conflicting headers. Report the evidence to both with `pyralog light \
         report {file}`; then delete that file, and start from a checkpoint that you trust",
        file = .0.display()
    )]
    Attack(PathBuf),
    #[error("--trusting-period exceeds that of the network, beyond which validators can lie without a penalty; pass {} or less", format_period(*.0))]
    TrustTooLong(DurationMs),
    #[error(
        "the latest header of the node, height {height}, is from {}, which is more than {} ago; the node is behind or \
         withholds blocks. Use another node, or raise --max-age",
        format_time(*time), format_period(*age_max)
    )]
    Stale {
        height: Height,
        time: TimestampMs,
        age_max: DurationMs,
    },
    #[error("the node has returned {0}; use another node")]
    WrongResponse(&'static str),
}

/// Root of trust and security parameters of a [`VerifyingClient`]. The defaults suit most networks.
#[derive(Clone, Debug, Default)]
pub struct TrustSettings {
    /// Block to start from, instead of the saved state or the genesis document.
    pub checkpoint: Option<Checkpoint>,
    /// Time for which a header stays trusted; at most that of the network.
    pub trusting_period: Option<DurationMs>,
    /// Part of the trusted voting power that must have signed a header; one third by default.
    pub trust_level: Option<TrustLevel>,
    /// Whether to follow a network that governance has changed to proof of stake.
    pub accepts_attestations: bool,
    /// Further nodes with which each header is compared. At least one must confirm it.
    pub witnesses: Vec<NodeUrl>,
    /// Maximum age of the latest header; by default three intervals of empty blocks and 30 s.
    pub age_max: Option<DurationMs>,
}

/// Client that verifies everything that it returns, so that its node need not be trusted.
pub struct VerifyingClient {
    client: LightClient<NodeProvider>,
    node: Arc<NodeClient>,
    genesis: Genesis,
    age_max: DurationMs,
    dir: PathBuf,
    /// Set while the trusted state is a checkpoint that has not been saved.
    has_new_checkpoint: bool,
}

impl TrustSettings {
    /// Returns the parameters of the light client for a network.
    pub fn options(&self, genesis: &Genesis) -> Result<Options, LightClientError> {
        let defaults = Options::for_network(genesis);
        if let Some(max) = defaults
            .trusting_period
            .filter(|max| self.trusting_period > Some(*max))
        {
            return Err(LightClientError::TrustTooLong(max));
        }
        Ok(Options {
            trusting_period: self.trusting_period.or(defaults.trusting_period),
            accepts_attestations: self.accepts_attestations || defaults.accepts_attestations,
            trust_level: self.trust_level.unwrap_or(defaults.trust_level),
            ..defaults
        })
    }
}

/// Downloads the validators of a checkpoint.
pub fn state_at(
    checkpoint: Checkpoint,
    genesis: &Genesis,
    node: &NodeClient,
) -> Result<TrustedState, Error> {
    let block = light_block(node, checkpoint.height)?;
    let state = TrustedState::from_checkpoint(genesis.hash(), checkpoint, &block);
    Ok(state.map_err(|error| LightClientError::Light(error.into()))?)
}

/// Downloads a light block without verifying it.
fn light_block(node: &NodeClient, height: Height) -> Result<LightBlock, Error> {
    let block = node
        .request(|client| client.light_block(Some(height), None))?
        .0
        .expand(None);
    let block = block.filter(|block| block.header.height == height);
    Ok(block.ok_or(WrongResponse(
        "a height other than the requested one, or an invalid validator set",
    ))?)
}

fn now() -> TimestampMs {
    let elapsed = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    TimestampMs::new(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
}

fn require(is_true: bool, otherwise: &'static str) -> Result<(), LightClientError> {
    is_true.then_some(()).ok_or(WrongResponse(otherwise))
}

impl VerifyingClient {
    /// Creates a client for the network of a genesis document that you trust. It keeps its trusted state in `dir`,
    /// and continues from there.
    pub fn open(
        genesis: Genesis,
        node: NodeClient,
        dir: PathBuf,
        settings: &TrustSettings,
    ) -> Result<Self, Error> {
        let (node, saved) = (Arc::new(node), dir.join(STATE_FILE));
        let trusted = match settings.checkpoint {
            Some(checkpoint) => state_at(checkpoint, &genesis, &node)?,
            None if saved.exists() => serde_json::from_slice(&read_file(&saved, STATE_BYTES_MAX)?)
                .map_err(|_| {
                    Error::file("read", &saved)(io::Error::other(
                        "it is damaged; delete it, and start from a checkpoint",
                    ))
                })?,
            None => TrustedState::from_genesis(&genesis),
        };
        let interval = genesis.consensus().finality_delay();
        let provider = |node| NodeProvider {
            node,
            block_interval: interval,
        };
        let witnesses = settings
            .witnesses
            .iter()
            .map(|url| Ok(provider(Arc::new(NodeClient::connect(url)?))));
        let witnesses = witnesses.collect::<Result<_, Error>>()?;
        Ok(Self {
            client: LightClient::new(
                trusted,
                settings.options(&genesis)?,
                provider(Arc::clone(&node)),
                witnesses,
            ),
            age_max: settings
                .age_max
                .unwrap_or(DurationMs::new(3 * interval.get() + AGE_MARGIN.get())),
            node,
            genesis,
            dir,
            has_new_checkpoint: settings.checkpoint.is_some(),
        })
    }

    /// Returns the directory with the trusted state.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the genesis document.
    pub fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// Returns for each witness whether it has confirmed the last header.
    pub fn confirmations(&self) -> &[Result<(), LightError>] {
        self.client.confirmations()
    }

    /// Runs an operation of the light client, and saves its state or its evidence.
    fn run<T>(
        &mut self,
        operation: impl FnOnce(&mut LightClient<NodeProvider>, TimestampMs) -> Result<T, LightError>,
    ) -> Result<T, Error> {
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

    fn save(&self, name: &str, value: &impl serde::Serialize) -> Result<(), Error> {
        let (path, text) = (
            self.dir.join(name),
            serde_json::to_string_pretty(value).expect("all keys are strings") + "\n",
        );
        fs::create_dir_all(&self.dir)
            .and_then(|()| write_atomically(&path, text.as_bytes(), Access::Default))
            .map_err(Error::file("write", &path))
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
    pub fn sync(&mut self) -> Result<LightBlock, Error> {
        let block = self.run(LightClient::sync)?;
        self.check_age(&block.header)?;
        Ok(block)
    }

    /// Verifies that a header belongs to the chain.
    pub fn verify_header(&mut self, header: &Header) -> Result<(), Error> {
        self.run(|client, now| client.verify_header(header, now))
    }

    /// Returns the proof of a subject, without the proof of its validators.
    pub fn light_proof(&mut self, subject: &Subject) -> Result<ChainProof, Error> {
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
    pub fn proof_file(&mut self, subject: &Subject) -> Result<ChainProof, Error> {
        let proof = self.node.request(|client| client.prove(subject.clone()))?.0;
        let verified = proof.verify(&self.genesis.trust_root());
        verified.map_err(|error| LightClientError::Light(error.into()))?;
        self.check_proof(&proof, subject)?;
        Ok(proof)
    }

    fn check_proof(&mut self, proof: &ChainProof, subject: &Subject) -> Result<(), Error> {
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
    pub fn state(&mut self, key: StateKey) -> Result<(Option<StateValue>, Header), Error> {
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

    /// Returns the latest provable balance and nonce of an account.
    pub fn account(&mut self, address: Address) -> Result<AccountView, Error> {
        let (value, header) = self.state(StateKey::Account { address })?;
        let AccountState { balance, nonce } = value
            .as_deref()
            .map(decode)
            .transpose()?
            .unwrap_or_default();
        Ok(AccountView {
            address,
            balance,
            nonce,
            height: parent_height(&header),
        })
    }

    /// Verifies the proof of a row, and that the blocks of its anchors belong to the chain.
    pub fn verify_row<'p>(&mut self, proof: &'p RowProof) -> Result<ProvedRow<'p>, Error> {
        let row = proof.verify(&self.genesis.trust_root())?;
        for anchor in proof.anchors.iter() {
            self.verify_header(&anchor.header)?;
        }
        Ok(row)
    }

    /// Returns the parent of a verified header; `None` for the first block.
    pub fn parent(&self, header: &Header) -> Result<Option<Header>, Error> {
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
    pub fn block(&mut self, height: Option<Height>) -> Result<BlockView, Error> {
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

    /// Returns the receipts of a block.
    pub fn receipts(&mut self, height: Height) -> Result<Vec<Receipt>, Error> {
        let receipts = self.node.request(|client| client.receipts(height))?;
        let child = light_block(&self.node, Height::new(height.get().saturating_add(1)))?.header;
        require(
            receipts_root(&receipts) == child.receipts_root,
            "receipts that do not match the header",
        )?;
        self.verify_header(&child)?;
        Ok(receipts)
    }

    /// Returns the receipt of a transaction.
    pub fn receipt(&mut self, transaction: TransactionId) -> Result<ReceiptView, Error> {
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
    pub fn genesis_view(&self) -> Result<GenesisView, Error> {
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

/// Returns the height whose state a header commits to.
pub fn parent_height(header: &Header) -> Height {
    Height::new(header.height.get().saturating_sub(1))
}

/// Decodes a verified value of the state.
pub fn decode<T: Canonical>(value: &[u8]) -> Result<T, LightClientError> {
    T::decode(value).map_err(|_| WrongResponse("a value of an unknown format"))
}
