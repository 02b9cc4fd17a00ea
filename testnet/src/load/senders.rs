//! Senders of the load test: one group of accounts for each loaded node.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::accounts::Accounts;
use super::args::LoadArgs;
use super::finality::{AcceptedTransfer, measure_finality};
use super::inserts::InsertTable;
use super::measurement::{CpuUsage, PhaseMeasurement};
use super::outcomes::Outcomes;
use super::phase::{self, Phase, REQUEST_INTERVAL, Schedule};
use super::subscription::{BlockSubscription, ReportedBlocks};
use super::targets::Target;
use super::{LoadError, WARM_UP, funding, join_thread, reads, traffic, urls};

/// Transfers per second that are signed for the closed-loop phase: more than one machine
/// is known to process.
const CLOSED_LOOP_RATE_MAX: u32 = 25_000;

/// Load of all senders together.
#[derive(Clone, Copy, Debug)]
pub(super) enum Load {
    /// Closed loop: this many clients, each of which waits for the response before it
    /// sends again.
    ClosedLoop { callers: u32 },
    /// Open loop: this many transfers per second, whatever the responses.
    OpenLoop { rate: u32 },
}

/// All senders.
pub(super) struct Senders<'a> {
    args: &'a LoadArgs,
    targets: &'a [Target],
    /// Groups of accounts, each with the index of the node that it sends to.
    groups: Vec<(usize, Accounts)>,
    /// Table into which they insert; `None` if they send transfers.
    table: Option<&'a InsertTable>,
}

impl<'a> Senders<'a> {
    /// Distributes the accounts over the loaded nodes.
    pub(super) fn new(
        args: &'a LoadArgs,
        targets: &'a [Target],
        accounts: Accounts,
        table: Option<&'a InsertTable>,
    ) -> Self {
        let offered = targets.iter().enumerate();
        let offered = offered.filter(|(_, target)| target.takes_load);
        let offered: Vec<usize> = offered.map(|(index, _)| index).collect();
        let groups = accounts.split(offered.len());
        let groups = offered.into_iter().zip(groups).collect();
        Self {
            args,
            targets,
            groups,
            table,
        }
    }

    /// Runs one phase: signs its transfers, sends them, and waits until none is pending.
    pub(super) async fn measure(
        &mut self,
        name: &str,
        load: Load,
        measured: Duration,
    ) -> Result<PhaseMeasurement, LoadError> {
        self.sign(load, measured).await?;
        let listening = self.targets.iter().filter_map(|target| target.peer_address);
        let listening: Vec<_> = listening.collect();
        let ends = traffic::read_received_bytes(&listening).await;
        let urls = urls(self.targets);
        let head = funding::wait_until_none_pending(self.targets).await?;
        let watches = urls.iter().map(|url| BlockSubscription::start(url, head));
        let watches: Vec<BlockSubscription> = watches.collect();
        let reads = reads::start(urls, WARM_UP, measured);
        let start = Instant::now();
        let pids = self.targets.iter().map(|target| target.pid).collect();
        let from = start + WARM_UP;
        let cores = tokio::spawn(CpuUsage::between(pids, from, from + measured));
        let (outcomes, taken) = self.send(load, start, measured).await?;
        let reads = join_thread(reads).await?;
        let cores = cores.await.map_err(std::io::Error::other)?;
        let last = funding::wait_until_none_pending(self.targets).await?;
        let mut seen: Vec<ReportedBlocks> = Vec::new();
        for watch in watches {
            // A node that never responded reported no blocks.
            seen.push(watch.finish(last).await.unwrap_or_default());
        }
        if !seen.iter().any(|seen| seen.is_complete) {
            return Err(LoadError::MissingBlocks);
        }
        let ends = ends.zip(traffic::read_received_bytes(&listening).await);
        let from = from.into_std();
        let finals = measure_finality(self.targets, &seen, taken, from, from + measured).await?;
        Ok(PhaseMeasurement {
            name: name.to_owned(),
            time: measured,
            outcomes,
            finality: finals,
            reads,
            cpu_usage: cores,
            received: ends.and_then(|(before, after)| traffic::received_between(&before, &after)),
        })
    }

    async fn sign(&mut self, load: Load, measured: Duration) -> Result<(), LoadError> {
        let rate = match load {
            Load::ClosedLoop { .. } => CLOSED_LOOP_RATE_MAX,
            Load::OpenLoop { rate } => rate,
        };
        // Rejected transfers are sent again, so no spare ones are needed.
        let seconds = (WARM_UP + measured).as_secs();
        let count = u64::from(rate).saturating_mul(seconds);
        let count = count.min(u64::from(self.args.transfers));
        let each = count.div_ceil(self.groups.len() as u64);
        let each = usize::try_from(each).unwrap_or(usize::MAX);
        let terms = funding::signing_context(self.targets).await?;
        for (_, accounts) in &mut self.groups {
            accounts.sign_all(each, self.table, terms);
        }
        Ok(())
    }

    /// Runs all groups concurrently, and returns their outcomes.
    async fn send(
        &mut self,
        load: Load,
        start: Instant,
        measured: Duration,
    ) -> Result<(Outcomes, Vec<AcceptedTransfer>), LoadError> {
        let count = u32::try_from(self.groups.len()).expect("nets are small");
        let mut sending = JoinSet::new();
        for (number, (index, mut accounts)) in (0..).zip(std::mem::take(&mut self.groups)) {
            let client = self.targets[index].client.clone();
            let phase = Phase {
                pace: load.share(number, count),
                // Stagger the groups within one interval.
                start: start + REQUEST_INTERVAL * number / count,
                batch: self.args.batch,
                warm_up: WARM_UP,
                measured,
            };
            sending.spawn(async move {
                let outcomes = phase::run(&client, &mut accounts, &phase).await;
                (index, accounts, outcomes)
            });
        }
        let mut all = Outcomes::default();
        let mut taken = Vec::new();
        while let Some(sent) = sending.join_next().await {
            let (by, accounts, outcomes) = sent.map_err(std::io::Error::other)?;
            let outcomes = outcomes?;
            let here = outcomes.accepted.iter();
            taken.extend(here.map(|&(transaction, due)| AcceptedTransfer {
                transaction,
                due,
                node_index: by,
            }));
            all.add(outcomes);
            self.groups.push((by, accounts));
        }
        self.groups.sort_unstable_by_key(|(index, _)| *index);
        Ok((all, taken))
    }
}

impl Load {
    /// Returns the share of sender `number` of `count`.
    fn share(self, number: u32, count: u32) -> Schedule {
        let part = |all: u32| all / count + u32::from(number < all % count);
        match self {
            Self::ClosedLoop { callers } => Schedule::ClosedLoop {
                callers: part(callers).max(1) as usize,
            },
            Self::OpenLoop { rate } => Schedule::OpenLoop {
                rate: part(rate).max(1),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_of_senders_add_up_to_the_load() {
        let shares = (0..4).map(|number| Load::OpenLoop { rate: 1_002 }.share(number, 4));
        let rates = shares.map(|pace| match pace {
            Schedule::OpenLoop { rate } => rate,
            Schedule::ClosedLoop { .. } => panic!("by the clock"),
        });
        assert_eq!(rates.collect::<Vec<_>>(), [251, 251, 250, 250]);
    }
}
