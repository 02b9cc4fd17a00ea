//! A run: extends the journal, and stores a proof of its state.

use std::time::Duration;

use pyralog_api::{Hex, PyralogClient as _, Subject, TransactionStatus, WaitFor};
use pyralog_chain::fees::{default_tip, fee_limit};
use pyralog_chain::transaction_compute;
use pyralog_primitives::action::{Action, Writers};
use pyralog_primitives::codec::{Canonical as _, List, Version};
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{Address, Amount, BlockCount, DurationMs, Height, LeafCount};
use pyralog_pyramid::PartitionSnapshot;
use pyralog_records::Anchor;
use pyralog_session::AnchorService;
use tokio::time::sleep;

use crate::anchor::{AnchoringError, Chain};

/// Number of blocks after which the transaction expires. Too low: it expires while the network is
/// busy. Too high: a run cannot tell for long whether it was lost.
const VALID_BLOCKS: BlockCount = BlockCount::new(100);
/// Time that one request waits for the transaction.
const WAIT: DurationMs = DurationMs::new(20_000);
/// Number of such requests.
const WAIT_COUNT_MAX: u32 = 6;
/// Pause before the proof is requested again.
const PROOF_PAUSE: Duration = Duration::from_millis(200);
/// Number of requests for the proof.
const PROOF_COUNT_MAX: u32 = 100;

impl Chain {
    /// Anchors all committed records. Returns their number.
    pub(crate) async fn anchor(
        &self,
        service: &AnchorService,
    ) -> Result<LeafCount, AnchoringError> {
        let log = service.record_log()?;
        let version = log.version();
        let stored = log.latest_anchor()?.map(|(anchor, _)| anchor.count);
        if version == LeafCount::new(0) || stored == Some(version) {
            return Ok(version);
        }
        let (found, expected) = (
            self.client.node_status().await?.genesis,
            self.settings.genesis.hash(),
        );
        if found != expected {
            return Err(AnchoringError::OtherNetwork { found, expected });
        }
        let journal = self.journal_state().await?;
        let count = match &journal {
            Some(journal) => {
                self.check_journal(journal, &log)?;
                journal.entries.count()
            }
            None => LeafCount::new(0),
        };
        if let Some(entries) = log.extension(count)? {
            let extend = Action::Extend {
                journal: self.journal.clone(),
                entries,
            };
            let open = Action::OpenJournal {
                journal: self.journal.clone(),
                writers: Writers::Keeper(self.keeper()),
            };
            let actions = match journal {
                Some(_) => vec![extend],
                None if self.owner() == self.keeper() => vec![open, extend],
                None => {
                    return Err(AnchoringError::NoJournal {
                        journal: self.journal.clone(),
                        keeper: self.keeper(),
                    });
                }
            };
            self.send(actions).await?;
        }
        self.store_anchor(service, &log).await
    }

    fn keeper(&self) -> Address {
        self.settings.keeper.public_key().address()
    }

    fn owner(&self) -> Address {
        self.settings.owner.unwrap_or_else(|| self.keeper())
    }

    /// Returns the journal as the node knows it. A false answer makes the transaction fail.
    async fn journal_state(&self) -> Result<Option<JournalState>, AnchoringError> {
        let view = self.client.state(self.journal_key(), None).await?;
        let state = view.value.as_deref().map(JournalState::decode);
        let state = state.transpose();
        state
            .map_err(|error| AnchoringError::Node(format!("invalid state of the journal: {error}")))
    }

    fn journal_key(&self) -> StateKey {
        StateKey::Journal {
            journal: self.journal.clone(),
        }
    }

    fn check_journal(
        &self,
        journal: &JournalState,
        log: &PartitionSnapshot,
    ) -> Result<(), AnchoringError> {
        // The owner could name another keeper, who adds records that the database does not have.
        if journal.owner != self.owner() {
            return Err(AnchoringError::ForeignOwner {
                journal: self.journal.clone(),
                expected: self.owner(),
                found: journal.owner,
            });
        }
        if journal.writers != Writers::Keeper(self.keeper()) {
            return Err(AnchoringError::ForeignJournal {
                journal: self.journal.clone(),
                keeper: self.keeper(),
            });
        }
        let count = journal.entries.count();
        if count <= log.version() && log.record_root_at(count)? == journal.entries.root() {
            return Ok(());
        }
        Err(AnchoringError::OtherHistory {
            journal: self.journal.clone(),
            anchored: count,
        })
    }

    /// Sends a transaction, and waits until a header commits to its effect.
    async fn send(&self, actions: Vec<Action>) -> Result<(), AnchoringError> {
        let (client, keeper) = (&self.client, self.keeper());
        let status = client.node_status().await?;
        let account = client.account(keeper).await?;
        let mut body = TransactionBody {
            version: Version::V1,
            genesis: self.settings.genesis.hash(),
            sender: self.settings.keeper.public_key(),
            nonce: client.next_nonce(keeper).await?,
            valid_until: status
                .height
                .after(VALID_BLOCKS)
                .unwrap_or(Height::new(u64::MAX)),
            fee_max: Amount::ZERO,
            tip: Amount::ZERO,
            compute_max: transaction_compute(&actions),
            actions: List::new(actions).expect("two actions are few"),
            work: None,
        };
        body.tip = default_tip(&body, status.suggested_tip);
        body.fee_max = fee_limit(&body, status.base_fee).unwrap_or(Amount::MAX);
        if account.balance < body.fee_max {
            return Err(AnchoringError::InsufficientBalance {
                keeper,
                balance: account.balance,
                needed: body.fee_max,
            });
        }
        let signed = body.sign(&self.settings.keeper);
        let signed = signed.map_err(|error| AnchoringError::Failed(error.to_string()))?;
        let id = signed.id();
        client.submit_transaction(Hex(signed)).await?;
        for _ in 0..WAIT_COUNT_MAX {
            let wait_for = Some(WaitFor::Provable);
            match client.wait_transaction(id, WAIT, wait_for).await? {
                TransactionStatus::Final {
                    failure: Some(reason),
                    ..
                } => return Err(AnchoringError::Failed(reason)),
                TransactionStatus::Final { provable: true, .. } => return Ok(()),
                TransactionStatus::Final { .. } | TransactionStatus::Pending { .. } => {}
                other => {
                    return Err(AnchoringError::Failed(format!(
                        "it is not on the chain: {other:?}"
                    )));
                }
            }
        }
        Err(AnchoringError::Failed("it is not final yet".to_owned()))
    }

    /// Requests a proof of the journal with all records of the log, verifies it and stores it.
    async fn store_anchor(
        &self,
        service: &AnchorService,
        log: &PartitionSnapshot,
    ) -> Result<LeafCount, AnchoringError> {
        let (genesis, journal) = (&self.settings.genesis, &self.journal);
        for _ in 0..PROOF_COUNT_MAX {
            let key = self.journal_key();
            let proof = self.client.prove(Subject::State { key }).await?.0;
            let anchor = Anchor::verify(&proof, &genesis.trust_root());
            match anchor {
                Ok(anchor) if anchor.journal == *journal && anchor.count >= log.version() => {
                    let is_ours = anchor.count == log.version()
                        && anchor.root == log.record_root_at(anchor.count)?;
                    if !is_ours {
                        return Err(AnchoringError::OtherHistory {
                            journal: journal.clone(),
                            anchored: anchor.count,
                        });
                    }
                    service.put_anchor(anchor.count, &proof).await?;
                    return Ok(anchor.count);
                }
                // The proof is about the state before the transaction.
                Ok(_) | Err(pyralog_records::AnchorError::NotAJournal) => {}
                Err(error) => return Err(error.into()),
            }
            sleep(PROOF_PAUSE).await;
        }
        Err(AnchoringError::NoProof(journal.clone()))
    }
}
