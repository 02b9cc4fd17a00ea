//! Fetches the rows of a peer that the local version vector does not cover.
//!
//! This is Scuttlebutt reconciliation (van Renesse et al., 2008). A site keeps the rows in the order of
//! their last change at each origin, so it relays the changes of other sites like its own, and a delta
//! may end anywhere.

use std::collections::{BTreeMap, BTreeSet};

use super::clock::{Stamp, Time};
use super::row::{Row, RowId};
use super::store::{Site, SiteReader};
use super::table::DefinitionHash;
use crate::MultisiteError;

/// Rows of a peer. A site may merge deltas late, twice and in any order.
#[derive(Clone, Debug)]
pub(crate) struct Delta {
    pub(super) definitions: DefinitionHash,
    pub(super) rows: BTreeMap<RowId, Row>,
    /// Parts of the version vector that the rows cover.
    pub(super) ranges: Vec<Range>,
    is_partial: bool,
}

/// Changes of an origin in `(after, through.time]`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    pub(super) after: Time,
    pub(super) through: Stamp,
}

impl Delta {
    /// Reports whether the peer had more rows than the limit allowed.
    pub(crate) fn is_partial(&self) -> bool {
        self.is_partial
    }

    pub(crate) fn row_count(&self) -> usize {
        self.rows.len()
    }

    /// Reads rows of a peer that has just passed [`Site::check_peer`].
    pub(super) async fn fetch(
        local: &Site,
        peer: &mut impl SiteReader,
        ids: &[RowId],
    ) -> Result<Self, MultisiteError> {
        let rows = peer.rows(ids).await?;
        // The rows fit the definitions only if the peer had these both before and after.
        local.check_peer(&peer.site().await?)?;
        Ok(Self {
            definitions: local.definitions,
            rows,
            ranges: Vec::new(),
            is_partial: false,
        })
    }
}

impl Site {
    /// Checks that this site can merge the rows of another one.
    pub(crate) fn check_peer(&self, peer: &Self) -> Result<(), MultisiteError> {
        if peer.id == self.id {
            Err(MultisiteError::SameSite)
        } else if peer.is_importing() || self.is_importing() {
            Err(MultisiteError::Importing)
        } else if peer.definitions != self.definitions {
            Err(MultisiteError::SchemaMismatch)
        } else {
            Ok(())
        }
    }
}

/// Returns at most `limit` rows that the local site lacks; `None` if it has caught up with the peer.
pub(crate) async fn pull(
    local: &Site,
    peer: &mut impl SiteReader,
    limit: usize,
) -> Result<Option<Delta>, MultisiteError> {
    let remote = peer.site().await?;
    local.check_peer(&remote)?;
    let ranges = remote.vector.stamps().map(|through| Range {
        after: local.vector.get(through.site),
        through,
    });
    let mut ranges: Vec<_> = ranges.collect();
    ranges.retain(|range| range.after < range.through.time);
    if ranges.is_empty() {
        return Ok(None);
    }
    // The origin that lags most comes first, so a busy one cannot starve the others.
    ranges.sort_by_key(|range| range.after);
    let mut is_partial = ranges.len() > limit;
    ranges.truncate(limit);
    let share = limit / ranges.len();
    let mut ids = BTreeSet::new();
    for Range { after, through } in &mut ranges {
        let after = Stamp {
            time: *after,
            site: through.site,
        };
        let changed = peer.changed_rows(after, through.time, share).await?;
        if let Some((last, _)) = changed.get(share - 1) {
            through.time = *last;
            is_partial = true;
        }
        ids.extend(changed.into_iter().map(|(_, id)| id));
    }
    let delta = Delta::fetch(local, peer, &Vec::from_iter(ids)).await?;
    Ok(Some(Delta {
        ranges,
        is_partial,
        ..delta
    }))
}
