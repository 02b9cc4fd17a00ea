//! A run: extends the journal, and stores a proof of its state.

use std::time::Duration;

use pyralog_api::{Hex, PyralogClient as _, Subject, TransactionStatus, WaitFor};
use pyralog_chain::fees::{default_tip, fee_limit};
use pyralog_chain::transaction_compute;
use pyralog_primitives::action::Name;
use pyralog_primitives::action::{Action, Writers};
use pyralog_primitives::codec::{Canonical as _, List, Version};
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{Address, Amount, BlockCount, DurationMs, Height, LeafCount};
use pyralog_pyramid::PartitionSnapshot;
use pyralog_records::Anchor;
use pyralog_session::AnchorService;
use tokio::time::sleep;
use tracing::warn;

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

/// Number of names that a restored database tries for its new journal. Earlier restores of the same backup have the others.
const FORK_COUNT_MAX: u32 = 256;

impl Chain {
    /// Anchors all committed records. Returns their number.
    pub(crate) async fn anchor(
        &self,
        service: &AnchorService,
    ) -> Result<LeafCount, AnchoringError> {
        let log = service.record_log()?;
        let version = log.version();
        let stored = log.latest_anchor()?.map(|(anchor, _)| anchor);
        if version == LeafCount::new(0)
            || stored
                .as_ref()
                .is_some_and(|stored| stored.count == version)
        {
            return Ok(version);
        }
        let (found, expected) = (
            self.client.node_status().await?.genesis,
            self.settings.genesis.hash(),
        );
        if found != expected {
            return Err(AnchoringError::OtherNetwork { found, expected });
        }
        let (current, anchored) = stored.map_or_else(
            || (Anchor::journal_name(service.cluster()), LeafCount::new(0)),
            |stored| (stored.journal, stored.count),
        );
        let (name, journal) = match self.read_journal(&current, &log).await {
            Err(AnchoringError::OtherHistory { .. }) if log.is_restored()? => {
                self.find_fork(&current, anchored, &log).await?
            }
            journal => (current.clone(), journal?),
        };
        let count = journal
            .as_ref()
            .map(|journal| journal.entries.count())
            .unwrap_or_default();
        if let Some(entries) = log.extension(count)? {
            let extend = Action::Extend {
                journal: name.clone(),
                entries,
            };
            let open = Action::OpenJournal {
                journal: name.clone(),
                writers: Writers::Keeper(self.keeper()),
            };
            let actions = match journal {
                Some(_) => vec![extend],
                None if self.owner() == self.keeper() => vec![open, extend],
                None => {
                    return Err(AnchoringError::NoJournal {
                        journal: name,
                        keeper: self.keeper(),
                    });
                }
            };
            self.send(actions).await?;
        }
        let count = self.store_anchor(service, &name, &log).await?;
        if name != current {
            warn!(journal = %name, "the restored database lacks records of the journal {current}, and continues in a fork after {anchored} records");
        }
        Ok(count)
    }

    /// Returns a journal whose records the database has, if it exists.
    async fn read_journal(
        &self,
        name: &Name,
        log: &PartitionSnapshot,
    ) -> Result<Option<JournalState>, AnchoringError> {
        let journal = self.journal_state(name).await?;
        if let Some(journal) = &journal {
            self.check_journal(name, journal, log)?;
        }
        Ok(journal)
    }

    /// Returns the first fork of a journal that is free, or has the records of this database.
    async fn find_fork(
        &self,
        parent: &Name,
        records: LeafCount,
        log: &PartitionSnapshot,
    ) -> Result<(Name, Option<JournalState>), AnchoringError> {
        for attempt in 0..FORK_COUNT_MAX {
            // Nobody else can predict the name, and open it first.
            let hash = blake3::keyed_hash(
                &self.settings.keeper.to_seed(),
                format!("fork {attempt} of {parent} after {records}").as_bytes(),
            );
            let tag = u16::from_le_bytes([hash.as_bytes()[0], hash.as_bytes()[1]]);
            let Some(name) = Anchor::fork_name(parent, records, tag) else {
                break;
            };
            match self.read_journal(&name, log).await {
                Err(AnchoringError::OtherHistory { .. } | AnchoringError::ForeignOwner { .. }) => {}
                journal => return Ok((name, journal?)),
            }
        }
        Err(AnchoringError::Failed(format!(
            "no name is left for a fork of the journal '{parent}'"
        )))
    }

    fn keeper(&self) -> Address {
        self.settings.keeper.public_key().address()
    }

    fn owner(&self) -> Address {
        self.settings.owner.unwrap_or_else(|| self.keeper())
    }

    /// Returns the journal as the node knows it. A false answer makes the transaction fail.
    async fn journal_state(&self, name: &Name) -> Result<Option<JournalState>, AnchoringError> {
        let view = self
            .client
            .state(
                StateKey::Journal {
                    journal: name.clone(),
                },
                None,
            )
            .await?;
        let state = view.value.as_deref().map(JournalState::decode);
        let state = state.transpose();
        state
            .map_err(|error| AnchoringError::Node(format!("invalid state of the journal: {error}")))
    }

    fn check_journal(
        &self,
        name: &Name,
        journal: &JournalState,
        log: &PartitionSnapshot,
    ) -> Result<(), AnchoringError> {
        // The owner could name another keeper, who adds records that the database does not have.
        if journal.owner != self.owner() {
            return Err(AnchoringError::ForeignOwner {
                journal: name.clone(),
                expected: self.owner(),
                found: journal.owner,
            });
        }
        if journal.writers != Writers::Keeper(self.keeper()) {
            return Err(AnchoringError::ForeignJournal {
                journal: name.clone(),
                keeper: self.keeper(),
            });
        }
        let count = journal.entries.count();
        if count <= log.version() && log.record_root_at(count)? == journal.entries.root() {
            return Ok(());
        }
        Err(AnchoringError::OtherHistory {
            journal: name.clone(),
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
        journal: &Name,
        log: &PartitionSnapshot,
    ) -> Result<LeafCount, AnchoringError> {
        let genesis = &self.settings.genesis;
        for _ in 0..PROOF_COUNT_MAX {
            let key = StateKey::Journal {
                journal: journal.clone(),
            };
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
