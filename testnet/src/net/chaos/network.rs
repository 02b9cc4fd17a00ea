//! Network of nodes under transfers, as the system under test.

use std::cell::{Cell, RefCell};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jsonrpsee::core::ClientError;
use jsonrpsee::http_client::{HttpClient, HttpClientBuilder};
use pyralog_api::{Hex, PyralogClient};
use pyralog_genesis::ConsensusKind;
use pyralog_kit::proxy::Proxies;
use pyralog_primitives::{Address, Amount, DurationMs, Height, Nonce};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::checker::{Checker, Invariant, NodeState};
use super::plan::FaultModel;
use super::{ChaosOptions, NodeInfo, System};
use crate::net::addresses::{MEMBER_PORT, P2P_PORT, PROXIED_MEMBER_PORT, PROXIED_PORT, socket};
use crate::net::node_arguments::{is_set, path_to_text};
use crate::net::process::ProcessId;
use crate::net::rpc_client::client_with_timeout;
use crate::net::secrets::validator_key;
use crate::net::{AcknowledgedTransaction, Attack, CheckReport, Net, NetError, Role};
use crate::{Account, WAIT_TIMEOUT};

/// Each node gets this many transfers in each interval, all nodes at the same time: the load is light, so that several
/// tests fit one machine.
const TRANSFER_COUNT: u64 = 5;
const LOAD_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a client waits for a transfer. Too low: the report hides slow ones.
const FINALITY_TIMEOUT: DurationMs = DurationMs::new(30_000);
/// Longest round, which outlasts all timeouts of a consensus round.
const ROUND_DURATION_MAX: Duration = Duration::from_secs(12);
/// Longest partition under proof of work. In a longer one, both sides may reach the number of confirmations, and then
/// finalize different blocks by design.
const POW_PARTITION_MAX: Duration = Duration::from_secs(3);

/// Settings of a soak test: every service runs, and pruning and small caches reach their steady state within minutes.
const SOAK_SETTINGS: [(&str, &str); 6] = [
    ("node.roles", "network,pyramid"),
    ("console.enabled", "true"),
    ("store.keep_blocks", "512"),
    ("store.snapshot_interval", "256"),
    ("store.cache", "16MiB"),
    ("database.cache", "16MiB"),
];
/// Statements that a soak test sends to the first node, each once per interval.
const SOAK_STATEMENTS: [&str; 3] = [
    "CREATE TABLE IF NOT EXISTS counter (id int PRIMARY KEY, n bigint NOT NULL)",
    "INSERT INTO counter VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET n = counter.n + 1",
    "SELECT count(*) FROM chain.blocks",
];
/// Disables the double-sign check, which would stop a twin and its validator.
const NO_DOUBLE_SIGN_CHECK: [&str; 2] = ["--set", "consensus.double_sign_check_height=0"];

/// Running network. Dropping it kills its nodes.
pub(super) struct Network {
    pub(super) net: RefCell<Net>,
    nodes: Vec<NodeInfo>,
    clients: Vec<HttpClient>,
    is_soak: bool,
    is_kept: bool,
    /// Height up to which the blocks were searched for evidence.
    evidence_checked_height: Cell<u64>,
    /// Number of evidence items against the validator that has a twin.
    evidence_count: Cell<usize>,
    /// Latest height that the twin node has reported.
    twin_height: Cell<u64>,
    /// Heights at which the twin may have signed. The last range is open until the end of its round.
    twin_heights: RefCell<Vec<RangeInclusive<u64>>>,
}

impl Network {
    pub(super) async fn start(options: &ChaosOptions, proxies: &Proxies) -> Result<Self, NetError> {
        let mut net_options = options.net.clone();
        net_options.is_supervised = true;
        let defaults = SOAK_SETTINGS
            .iter()
            .filter(|(key, _)| options.is_soak && !is_set(&options.net.settings, key));
        net_options
            .settings
            .extend(defaults.map(|(key, value)| format!("{key}={value}")));
        let net = Net::up_with(&net_options, |net| start_proxies(net, proxies)).await?;
        let mut network = Self {
            net: RefCell::new(net.clone()),
            nodes: Vec::new(),
            clients: Vec::new(),
            is_soak: options.is_soak,
            is_kept: false,
            evidence_checked_height: Cell::new(0),
            evidence_count: Cell::new(0),
            twin_height: Cell::new(0),
            twin_heights: RefCell::default(),
        };
        for node in &net.record.nodes {
            network
                .clients
                .push(client_with_timeout(node, WAIT_TIMEOUT)?);
            network.nodes.push(NodeInfo {
                name: node.name.to_string(),
                group: 0,
                directory: net.directory.home(node.name),
                log: net.directory.log(node.name),
            });
        }
        Ok(network)
    }

    fn chain_directory(&self, node: usize) -> PathBuf {
        let net = self.net.borrow();
        net.directory.data(net.name(), net.record.nodes[node].name)
    }

    /// Returns the full node that can run as a twin, and the validator whose key it gets. Only engines that tolerate a
    /// malicious validator without a change of the validator set have one.
    fn twin(&self) -> Option<(usize, usize)> {
        let net = self.net.borrow();
        let first_full = net.nodes().position(|name| name.role() == Role::Full)?;
        let is_tolerated = matches!(
            net.consensus(),
            ConsensusKind::Tendermint | ConsensusKind::Pbft
        ) && first_full >= 4;
        is_tolerated.then(|| (first_full, first_full - 1))
    }

    /// Gives the twin the key of its validator and no signing history, and returns its further arguments.
    fn prepare_twin(&self, twin: usize, validator: usize) -> Result<Vec<String>, NetError> {
        let NodeInfo {
            name, directory, ..
        } = &self.nodes[validator];
        let (file, keys) = (
            format!("{name}.json"),
            self.nodes[twin].directory.join("keys"),
        );
        let copied = fs::create_dir_all(&keys)
            .and_then(|()| fs::copy(directory.join("keys").join(&file), keys.join(&file)));
        copied.map_err(NetError::io("copy a key to", &keys))?;
        let password = path_to_text(&self.net.borrow().directory.password())?;
        Ok(vec![
            format!("--validator-key={name}"),
            format!("--password-file={password}"),
        ])
    }

    /// Submits a batch of transfers, and returns those that become final in time.
    async fn submit_transfers(
        &self,
        node: usize,
        from: &Account,
    ) -> Result<Vec<AcknowledgedTransaction>, ClientError> {
        let client = &self.clients[node];
        let status = client.node_status().await?;
        let first = client.next_nonce(from.address()).await?.get();
        let to = Account::development(0).address();
        let sign = |nonce| from.sign_payment(&status, Nonce::new(nonce), to, Amount::new(7));
        let transfers: Vec<_> = (first..first + TRANSFER_COUNT).map(sign).collect();
        client
            .submit_transactions(transfers.iter().cloned().map(Hex).collect())
            .await?;
        let mut acknowledged = Vec::new();
        for id in transfers
            .iter()
            .map(pyralog_primitives::transaction::Transaction::id)
        {
            let status = client
                .wait_transaction(id, FINALITY_TIMEOUT, None)
                .await
                .ok();
            match status.and_then(|status| AcknowledgedTransaction::from_status(id, &status)) {
                Some(transaction) => acknowledged.push(transaction),
                None => break,
            }
        }
        Ok(acknowledged)
    }

    /// Runs the statements of a soak test on the first node, which no fault stops.
    async fn run_statements(&self, checker: &Checker) {
        let client = {
            let (net, name) = (self.net.borrow(), &self.nodes[0].name);
            let builder = HttpClientBuilder::default()
                .set_headers(net.admin_headers(name).unwrap_or_default());
            builder
                .build(net.record.nodes[0].url())
                .expect("other clients use this URL")
        };
        for sql in SOAK_STATEMENTS {
            if let Err(error) = client.execute_sql(sql.to_owned(), None, None, None).await {
                checker.record_violation(Invariant::Recovery, format!("{sql}: {error}"));
            }
        }
    }

    async fn check_bans(&self, checker: &Checker) {
        let twin = self
            .twin()
            .filter(|_| !self.twin_heights.borrow().is_empty());
        let is_honest =
            |node: &usize| twin.is_none_or(|(twin, validator)| ![twin, validator].contains(node));
        for (client, info) in self.clients.iter().zip(&self.nodes) {
            for ban in client
                .peers()
                .await
                .map(|peers| peers.banned)
                .unwrap_or_default()
            {
                let banned = self
                    .net
                    .borrow()
                    .record
                    .nodes
                    .iter()
                    .position(|node| node.key == ban.peer);
                if let Some(banned) = banned.filter(is_honest) {
                    checker.record_violation(
                        Invariant::NoFalseAccusation,
                        format!(
                            "{} has banned {}: {}",
                            info.name, self.nodes[banned].name, ban.reason
                        ),
                    );
                }
            }
        }
    }

    /// Searches the new blocks for evidence of double-signing. After an error, the next call continues.
    async fn check_evidence(&self, checker: &Checker) -> Result<(), ClientError> {
        let byzantine: Option<Address> = self.twin().map(|(_, validator)| {
            let net = self.net.borrow();
            validator_key(net.name(), net.record.nodes[validator].name)
                .public_key()
                .address()
        });
        let status = self.clients[0].node_status().await?;
        if let Some(open) = self
            .twin_heights
            .borrow_mut()
            .last_mut()
            .filter(|heights| *heights.end() == u64::MAX)
        {
            *open = *open.start()..=status.height.get().max(self.twin_height.get()) + 1;
        }
        for height in status
            .oldest
            .get()
            .max(self.evidence_checked_height.get() + 1)..=status.height.get()
        {
            for evidence in self.clients[0]
                .block(Some(Height::new(height)))
                .await?
                .block
                .evidence
                .iter()
            {
                let signed_at = evidence.offence().height.get();
                let had_twin = self
                    .twin_heights
                    .borrow()
                    .iter()
                    .any(|heights| heights.contains(&signed_at));
                if had_twin && Some(evidence.accused()) == byzantine {
                    self.evidence_count.update(|count| count + 1);
                } else {
                    checker.record_violation(
                        Invariant::NoFalseAccusation,
                        format!("block {height} has evidence against {}", evidence.accused()),
                    );
                }
            }
            self.evidence_checked_height.set(height);
        }
        Ok(())
    }
}

/// Starts the proxies in front of the ports for peers and for members.
fn start_proxies(net: &Net, proxies: &Proxies) -> Result<(), NetError> {
    for (index, node) in net.record.nodes.iter().enumerate() {
        let process = node.process.as_ref().expect("all nodes were started");
        proxies.set_pid(index, process.pid());
        let members = node.cluster.map(|_| (MEMBER_PORT, PROXIED_MEMBER_PORT));
        for (from, to) in [(P2P_PORT, PROXIED_PORT)].into_iter().chain(members) {
            proxies
                .forward(index, socket(node.ip, from), socket(node.ip, to))
                .map_err(NetError::io(
                    "start the proxy of",
                    &net.directory.home(node.name),
                ))?;
        }
    }
    Ok(())
}

impl System for Network {
    fn nodes(&self) -> &[NodeInfo] {
        &self.nodes
    }

    fn fault_model(&self) -> FaultModel {
        let (consensus, nodes) = (self.net.borrow().consensus(), 0..self.nodes.len());
        // A solo validator's last block may exist nowhere else, and pruned peers cannot serve early blocks.
        // A member without its store must join its cluster anew, as in a test of a participant.
        let can_resync = |node: &usize| {
            let is_member = self.net.borrow().record.nodes[*node].cluster.is_some();
            !self.is_soak && !is_member && (consensus != ConsensusKind::Solo || *node != 0)
        };
        FaultModel {
            resyncable: nodes.clone().filter(can_resync).collect(),
            twin: self.twin(),
            can_tolerate_malicious_peers: true,
            partition_max: match consensus {
                ConsensusKind::Pow | ConsensusKind::PosPowFallback => POW_PARTITION_MAX,
                _ => Duration::MAX,
            },
            ..FaultModel::of_crashes(nodes.len(), ROUND_DURATION_MAX)
        }
    }

    fn process(&self, node: usize) -> ProcessId {
        self.net.borrow().record.nodes[node]
            .process
            .clone()
            .expect("all nodes were started")
    }

    fn start(&self, node: usize, is_twin: bool) -> Result<(), NetError> {
        let mut args = Vec::new();
        if let Some((twin, validator)) = self.twin() {
            if node == twin {
                for history in [
                    self.chain_directory(twin).join("guard"),
                    self.chain_directory(twin).join("consensus"),
                ] {
                    // Fails if the node has never been a twin.
                    let _ = fs::remove_dir_all(history);
                }
            }
            if is_twin {
                args = self.prepare_twin(twin, validator)?;
                self.twin_heights
                    .borrow_mut()
                    .push(self.twin_height.get() + 1..=u64::MAX);
            }
            if is_twin || node == validator {
                args.extend(NO_DOUBLE_SIGN_CHECK.map(str::to_owned));
            }
        }
        self.net.borrow_mut().start_with(node, &args)
    }

    fn store(&self, node: usize) -> Option<PathBuf> {
        Some(self.chain_directory(node).join("store"))
    }

    async fn attack(&self, attack: Attack, seed: u64) {
        let net = self.net.borrow().clone();
        // Fails if the round has killed all nodes.
        let _ = net.attack_unchecked(attack, seed).await;
    }

    async fn progress(&self, node: usize) -> Option<NodeState> {
        let status = self.clients[node].node_status().await.ok()?;
        if self.twin().is_some_and(|(twin, _)| twin == node) {
            self.twin_height.set(status.height.get());
        }
        Some(NodeState {
            position: status.height.get(),
            digest: Ok(format!(
                "block {} and state {}",
                status.block, status.state_root
            )),
        })
    }

    async fn send_load(&self, node: usize, checker: &Checker) {
        let name = self.net.borrow().record.nodes[node].name;
        let from = match name.role() {
            Role::Validator => Account::of(validator_key(self.net.borrow().name(), name)),
            Role::Full => Account::development(name.number().into()),
        };
        let mut ticks = interval(LOAD_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            let start = Instant::now();
            // Faults make requests fail.
            let acknowledged = self.submit_transfers(node, &from).await.unwrap_or_default();
            if !acknowledged.is_empty() {
                checker.on_acknowledged(node, acknowledged.len() as u64, start.elapsed());
                if let Err(error) = self.net.borrow().record_acknowledged(&acknowledged) {
                    checker.record_violation(
                        Invariant::Durability,
                        format!("cannot be checked: {error}"),
                    );
                }
            }
            if self.is_soak && node == 0 {
                self.run_statements(checker).await;
            }
        }
    }

    async fn check_round(&self, checker: &Checker) {
        self.check_bans(checker).await;
        // `check_data` reports an error that lasts.
        let _ = self.check_evidence(checker).await;
    }

    async fn check_data(&self, checker: &Checker) -> Result<CheckReport, NetError> {
        let net = self.net.borrow().clone();
        let mut report = net.check(WAIT_TIMEOUT).await?;
        let searched = self
            .check_evidence(checker)
            .await
            .map_err(|error| error.to_string());
        let description = match self.twin() {
            Some(_) => format!(
                "evidence of double-signing, all against the twin: {}",
                self.evidence_count.get()
            ),
            None => "no block has evidence of double-signing".to_owned(),
        };
        report.push(
            description,
            searched.and(checker.result_of(Invariant::NoFalseAccusation)),
        );
        Ok(report)
    }

    fn keep_directory(&mut self) -> &Path {
        self.is_kept = true;
        self.net.get_mut().directory()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.net.get_mut().kill_all(self.is_kept);
    }
}
