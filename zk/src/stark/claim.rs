//! Public inputs of any AIR, and their encoding in transactions.
//!
//! ```text
//! Merkle inclusion = root 32 │ leaf 32 │ index 8 │ depth 1
//! append batch     = head │ head │ batch 32        head  = digest 32 │ count 8 │ last 8 │ totals 2 × 8
//! header linkage   = point │ point │ first state 32 │ last state 32 │ set 32
//!                                                  point = link 32 │ height 8 │ time 8
//! ```

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{Height, LeafIndex, TimestampMs};

use super::append::{self, Append, LogHead, RecordCount, Sequence, Totals};
use super::linkage::{self, BoundaryStates, ChainPoint, Linkage};
use super::{AirId, Inclusion, StarkError, TreeDigest};

type DigestBytes = [u8; 32];
type HeadFields = (DigestBytes, u64, u64, [u64; 2]);
type PointFields = (DigestBytes, Height, TimestampMs);

/// Public inputs of a STARK proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StarkClaim {
    /// Merkle inclusion.
    Inclusion(Inclusion),
    /// Append batch.
    Append(Append),
    /// Header linkage.
    Linkage(Linkage),
}

impl StarkClaim {
    /// Verifies a proof of the claim.
    pub fn verify(&self, proof: &[u8]) -> Result<(), StarkError> {
        match self {
            Self::Inclusion(claim) => super::verify(claim, proof),
            Self::Append(claim) => append::verify(claim, proof),
            Self::Linkage(claim) => linkage::verify(claim, proof),
        }
    }

    /// Encodes the claim.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Inclusion(claim) => {
                let [root, leaf] = [claim.root, claim.leaf].map(TreeDigest::to_bytes);
                encode(&(root, leaf, claim.index, claim.depth))
            }
            Self::Append(claim) => {
                let heads = [claim.from(), claim.to()].map(|head| -> HeadFields {
                    let (count, last) = (head.count().get(), head.last_sequence().get());
                    (head.digest().to_bytes(), count, last, head.totals().get())
                });
                encode(&(heads, claim.batch().to_bytes()))
            }
            Self::Linkage(claim) => {
                let points = [claim.from(), claim.to()].map(|point| -> PointFields {
                    (point.link().to_bytes(), point.height(), point.time())
                });
                let BoundaryStates { first, last } = *claim.states();
                let digests = [first, last, claim.validator_set()];
                encode(&(points, digests.map(TreeDigest::to_bytes)))
            }
        }
    }

    /// Decodes a claim; `None` if the bytes are malformed or no witness can satisfy the claim.
    pub fn decode(air: AirId, bytes: &[u8]) -> Option<Self> {
        let digest = |bytes| TreeDigest::from_bytes(bytes).ok();
        Some(match air {
            AirId::MerkleInclusion => {
                let (root, leaf, index, depth): (_, _, LeafIndex, u8) = decode(bytes)?;
                Self::Inclusion(Inclusion::new(digest(root)?, digest(leaf)?, index, depth).ok()?)
            }
            AirId::AppendBatch => {
                let head = |(bytes, count, last, totals): HeadFields| {
                    let (count, last) = (RecordCount::new(count), Sequence::new(last));
                    LogHead::new(digest(bytes)?, count, last, Totals::new(totals)).ok()
                };
                let (from, to, batch) = decode(bytes)?;
                Self::Append(Append::new(head(from)?, head(to)?, digest(batch)?).ok()?)
            }
            AirId::HeaderLinkage => {
                let point = |(link, height, time): PointFields| {
                    ChainPoint::new(digest(link)?, height, time).ok()
                };
                let (from, to, first, last, set) = decode(bytes)?;
                let (first, last) = (digest(first)?, digest(last)?);
                let states = BoundaryStates { first, last };
                Self::Linkage(Linkage::new(point(from)?, point(to)?, states, digest(set)?).ok()?)
            }
            // Its claim follows from the state of a rollup, and has no encoding.
            AirId::RollupBatch => return None,
        })
    }
}

fn encode(fields: &impl BorshSerialize) -> Vec<u8> {
    borsh::to_vec(fields).expect("memory accepts every byte")
}

fn decode<T: BorshDeserialize>(bytes: &[u8]) -> Option<T> {
    borsh::from_slice(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claim_has_exactly_one_encoding() {
        let digest = |byte| TreeDigest::from_bytes([byte; 32]).unwrap();
        let inclusion = Inclusion::new(digest(1), digest(2), LeafIndex::new(3), 16).unwrap();
        let record = append::Record {
            sequence: Sequence::new(7),
            amounts: [8, 9],
            content: digest(1),
        };
        let append = append::append(&LogHead::EMPTY, &[record]).unwrap();
        let from = ChainPoint::new(digest(1), Height::new(2), TimestampMs::new(3)).unwrap();
        let headers = [4, 5].map(|number| linkage::Header {
            state: digest(number),
            time: TimestampMs::new(number.into()),
            validator_set: digest(6),
        });
        let linkage = linkage::link(&from, &headers).unwrap();
        for (air, claim, length) in [
            (AirId::MerkleInclusion, StarkClaim::Inclusion(inclusion), 73),
            (AirId::AppendBatch, StarkClaim::Append(append), 160),
            (AirId::HeaderLinkage, StarkClaim::Linkage(linkage), 192),
        ] {
            let mut bytes = claim.encode();
            assert_eq!(bytes.len(), length);
            assert_eq!(StarkClaim::decode(air, &bytes), Some(claim));
            assert_eq!(StarkClaim::decode(air, &bytes[1..]), None);
            bytes.push(0);
            assert_eq!(StarkClaim::decode(air, &bytes), None);
            assert_eq!(StarkClaim::decode(air, &vec![255; length]), None);
        }
    }
}
