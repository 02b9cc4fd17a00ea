//! Claims and witnesses of the STARK statements. They contain no secrets: the proofs are
//! not zero-knowledge.

use pyralog_primitives::{Height, LeafIndex, TimestampMs};
use pyralog_zk::stark::append::{self, Append, LogHead, Record, RecordCount, Sequence, Totals};
use pyralog_zk::stark::linkage::{self, BoundaryStates, ChainPoint, Header, Linkage};
use pyralog_zk::stark::{Inclusion, StarkClaim, compute_root};
use serde::{Deserialize, Serialize};

use crate::zk::claim::{
    ClaimDocument, ClaimError, VerifierInput, WitnessError, fill_or_compare, require_field,
};
use crate::zk::task::{StarkTask, Task};
use crate::zk::value::{DecimalU64, Digest};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct InclusionClaim {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    root: Option<Digest>,
    leaf: Digest,
    /// Index of the leaf, from 0.
    index: LeafIndex,
    depth: u8,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct InclusionWitness {
    /// Merkle path: the sibling at each level, from the leaf.
    path: Vec<Digest>,
}

impl InclusionClaim {
    fn with_root(&self, root: Digest) -> Result<Inclusion, ClaimError> {
        let claim = Inclusion::new(root.0, self.leaf.0, self.index, self.depth);
        Ok(claim?)
    }
}

impl ClaimDocument for InclusionClaim {
    type Witness = InclusionWitness;

    fn complete(&mut self, witness: InclusionWitness) -> Result<Task, WitnessError> {
        let path: Vec<_> = witness.path.iter().map(|digest| digest.0).collect();
        // The root that the path leads to does not depend on the claimed root.
        let somewhere = self.with_root(self.leaf)?;
        let root = Digest(compute_root(&somewhere, &path)?);
        fill_or_compare(&mut self.root, root, "root")?;
        Ok(Task::Stark(StarkTask::Inclusion(
            self.with_root(root)?,
            path,
        )))
    }

    fn verifier_input(&self) -> Result<VerifierInput, ClaimError> {
        let root = require_field(self.root, "root")?;
        Ok(VerifierInput::Stark(Box::new(StarkClaim::Inclusion(
            self.with_root(root)?,
        ))))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AppendClaim {
    from: LogHeadDocument,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    to: Option<LogHeadDocument>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    batch: Option<Digest>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LogHeadDocument {
    digest: Digest,
    count: DecimalU64,
    last: DecimalU64,
    totals: [DecimalU64; 2],
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AppendWitness {
    records: Vec<RecordDocument>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordDocument {
    sequence: DecimalU64,
    amounts: [u32; 2],
    content: Digest,
}

impl LogHeadDocument {
    fn of(lead: &LogHead) -> Self {
        Self {
            digest: Digest(lead.digest()),
            count: DecimalU64(lead.count().get()),
            last: DecimalU64(lead.last_sequence().get()),
            totals: lead.totals().get().map(DecimalU64),
        }
    }

    fn to_log_head(self, field: &'static str) -> Result<LogHead, ClaimError> {
        let totals = Totals::new(self.totals.map(|total| total.0));
        let (count, last) = (RecordCount::new(self.count.0), Sequence::new(self.last.0));
        let lead = LogHead::new(self.digest.0, count, last, totals);
        lead.map_err(|problem| ClaimError::LogHead { field, problem })
    }
}

impl ClaimDocument for AppendClaim {
    type Witness = AppendWitness;

    fn complete(&mut self, witness: AppendWitness) -> Result<Task, WitnessError> {
        let from = self.from.to_log_head("from")?;
        let records = witness.records.iter().map(|record| Record {
            sequence: Sequence::new(record.sequence.0),
            amounts: record.amounts,
            content: record.content.0,
        });
        let records: Vec<_> = records.collect();
        let append = append::append(&from, &records)?;
        fill_or_compare(&mut self.to, LogHeadDocument::of(append.to()), "to")?;
        fill_or_compare(&mut self.batch, Digest(append.batch()), "batch")?;
        Ok(Task::Stark(StarkTask::Append(from, records)))
    }

    fn verifier_input(&self) -> Result<VerifierInput, ClaimError> {
        let (to, batch) = (
            require_field(self.to, "to")?,
            require_field(self.batch, "batch")?,
        );
        let (from, to) = (self.from.to_log_head("from")?, to.to_log_head("to")?);
        let claim = StarkClaim::Append(Append::new(from, to, batch.0)?);
        Ok(VerifierInput::Stark(Box::new(claim)))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LinkageClaim {
    from: PointDocument,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    to: Option<PointDocument>,
    /// State roots of the first and the last header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    states: Option<[Digest; 2]>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    set: Option<Digest>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PointDocument {
    link: Digest,
    height: Height,
    time: TimestampMs,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LinkageWitness {
    headers: Vec<HeaderDocument>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderDocument {
    state: Digest,
    time: TimestampMs,
    set: Digest,
}

impl PointDocument {
    fn of(point: &ChainPoint) -> Self {
        Self {
            link: Digest(point.link()),
            height: point.height(),
            time: point.time(),
        }
    }

    fn to_point(self, field: &'static str) -> Result<ChainPoint, ClaimError> {
        let point = ChainPoint::new(self.link.0, self.height, self.time);
        point.map_err(|problem| ClaimError::Point { field, problem })
    }
}

impl ClaimDocument for LinkageClaim {
    type Witness = LinkageWitness;

    fn complete(&mut self, witness: LinkageWitness) -> Result<Task, WitnessError> {
        let from = self.from.to_point("from")?;
        let headers = witness.headers.iter().map(|header| Header {
            state: header.state.0,
            time: header.time,
            validator_set: header.set.0,
        });
        let headers: Vec<_> = headers.collect();
        let linkage = linkage::link(&from, &headers)?;
        let BoundaryStates { first, last } = *linkage.states();
        fill_or_compare(&mut self.to, PointDocument::of(linkage.to()), "to")?;
        fill_or_compare(&mut self.states, [first, last].map(Digest), "states")?;
        fill_or_compare(&mut self.set, Digest(linkage.validator_set()), "set")?;
        Ok(Task::Stark(StarkTask::Linkage(from, headers)))
    }

    fn verifier_input(&self) -> Result<VerifierInput, ClaimError> {
        let (to, set) = (
            require_field(self.to, "to")?,
            require_field(self.set, "set")?,
        );
        let [first, last] = require_field(self.states, "states")?;
        let (from, to) = (self.from.to_point("from")?, to.to_point("to")?);
        let states = BoundaryStates {
            first: first.0,
            last: last.0,
        };
        let claim = StarkClaim::Linkage(Linkage::new(from, to, states, set.0)?);
        Ok(VerifierInput::Stark(Box::new(claim)))
    }
}
