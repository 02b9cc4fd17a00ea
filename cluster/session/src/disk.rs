//! Full and failed disks.
//!
//! While a disk is full, commits fail with `53100` and queries go on. In a cluster, a member with a
//! full disk keeps reporting this to the leader, which refuses all commits meanwhile: the member could
//! not store them, and so could not answer queries either.

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pyralog_kv::{SpaceClaim, StoreStopped};
use pyralog_pgwire::Interrupt;
use pyralog_types::{SqlError, SqlState};
use tokio::time::{sleep, timeout};
use tracing::{error, info};

use crate::database::Database;
use crate::leader::{LeaderClient, Operation};

/// Interval between two checks of the disk. Too low: CPU time. Too high: a member uses up its reserve
/// before the leader knows.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Time for which the report of a member counts. Too low: commits pass between two reports. Too high:
/// they resume late.
const REPORT_LIFETIME: Duration = Duration::from_secs(2);

/// Knowledge about full disks.
#[derive(Debug, Default)]
pub(crate) struct DiskAlarm {
    /// Whether the log says that the disk of this server is full.
    is_logged: AtomicBool,
    /// Member that last reported a full disk, and the time of its report.
    report: Mutex<Option<(u16, Instant)>>,
}

impl DiskAlarm {
    pub(crate) fn on_report(&self, member: u16, now: Instant) {
        *self.report() = Some((member, now));
    }

    fn full_member(&self, now: Instant) -> Option<u16> {
        let (member, time) = (*self.report())?;
        (now < time + REPORT_LIFETIME).then_some(member)
    }

    fn report(&self) -> MutexGuard<'_, Option<(u16, Instant)>> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Database {
    /// Admits a command of this length, unless a disk of the cluster is full.
    pub(crate) fn claim_space(&self, length: usize) -> Result<SpaceClaim<'_>, SqlError> {
        let claim = self.claim_local_space(length)?;
        if let Some(member) = self.disk_alarm().full_member(Instant::now()) {
            return Err(
                disk_full(format!("the disk of member {member} is full")).with_hint(
                    "Free disk space on that member, or stop it. Writes resume without a restart.",
                ),
            );
        }
        Ok(claim)
    }

    /// Admits a command of this length on this server, and logs each change of the answer.
    pub(crate) fn claim_local_space(&self, length: usize) -> Result<SpaceClaim<'_>, SqlError> {
        let claim = self.pyramid().claim_space(length);
        if self
            .disk_alarm()
            .is_logged
            .swap(claim.is_err(), Ordering::Relaxed)
            != claim.is_err()
        {
            match &claim {
                Ok(_) => info!("the disk has room; the database accepts writes"),
                Err(cause) => error!("{cause}; the database refuses writes until there is room"),
            }
        }
        claim.map_err(disk_full)
    }

    /// Watches the free space of a single server or a member. Returns after a failed write; then the server must exit.
    pub async fn watch_disk(&self, member: Option<u16>) -> StoreStopped {
        loop {
            if let Some(stopped) = self.pyramid().stopped() {
                error!("{stopped}");
                return stopped.clone();
            }
            if self.claim_local_space(0).is_err()
                && let Some(member) = member
            {
                let leader = LeaderClient::new(self.clone(), 0, Interrupt::default());
                // The next check repeats a report that has failed.
                let _ = timeout(
                    REPORT_LIFETIME,
                    leader.call(Operation::ReportFullDisk(member)),
                )
                .await;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}

pub(crate) fn disk_full(cause: impl Display) -> SqlError {
    SqlError::new(SqlState::DISK_FULL, cause.to_string())
        .with_hint("Free disk space on the server. Writes resume without a restart.")
}

#[cfg(test)]
mod tests {
    use pyralog_kv::Options;

    use super::*;
    use crate::Services;

    #[tokio::test(flavor = "multi_thread")]
    async fn commits_are_refused_only_while_a_disk_has_no_room() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open(dir.path(), Options::default(), Services::default()).unwrap();
        let error = database.claim_space(1 << 60).unwrap_err();
        assert_eq!(error.state(), SqlState::DISK_FULL);
        database.set_superuser_password("one").await.unwrap();

        let (alarm, now) = (database.disk_alarm(), Instant::now());
        alarm.on_report(3, now + Duration::from_hours(1));
        let error = database.set_superuser_password("two").await.unwrap_err();
        assert_eq!(error.code(), "53100");
        assert_eq!(error.message(), "the disk of member 3 is full");
        assert!(
            database
                .find_password("postgres")
                .unwrap()
                .unwrap()
                .matches("one")
        );

        alarm.on_report(3, now.checked_sub(REPORT_LIFETIME).unwrap());
        database.set_superuser_password("two").await.unwrap();
    }
}
