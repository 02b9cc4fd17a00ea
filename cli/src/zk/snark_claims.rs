//! Claims and witnesses of the Groth16 statements.

use pyralog_primitives::{BlockId, GenesisHash, Hash, Height, PublicKey, VotingPower};
use pyralog_zk::baby_jubjub::POINT_BYTES;
use pyralog_zk::eddsa::{ATTESTATION_BYTES, Attestation, AttestationKey};
use pyralog_zk::groth16::PublicInput;
use pyralog_zk::quorum::{
    self, AttestationSet, Attester, Quorum, QuorumCircuit, SlotCount, attestation_message,
};
use pyralog_zk::sealed_bid::{self, Bid, BidRange, SealedBidCircuit, external_data_hash};
use pyralog_zk::transfer::{
    self, Note, NoteSpend, TREE_DEPTH, Transfer, TransferCircuit, TransferSecret, Units,
};
use serde::{Deserialize, Serialize};

use crate::zk::claim::{
    ClaimDocument, ClaimError, VerifierInput, WitnessError, fill_or_compare, require_field,
};
use crate::zk::task::{SnarkTask, Task};
use crate::zk::value::{DecimalU64, FieldElement, HexBytes};

/// Number of validator slots of the circuit that has a key.
const SLOT_COUNT: usize = 4;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TransferClaim {
    network: GenesisHash,
    root: FieldElement,
    nullifiers: [FieldElement; 2],
    commitments: [FieldElement; 2],
    value_in: DecimalU64,
    value_out: DecimalU64,
    /// Key that signs the transaction.
    sender: PublicKey,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TransferWitness {
    spending: FieldElement,
    spent: [SpentNote; 2],
    made: [CreatedNote; 2],
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SpentNote {
    amount: DecimalU64,
    blinding: FieldElement,
    /// Index in the note tree, from 0.
    place: DecimalU64,
    /// Merkle path: the sibling at each level, from the leaf.
    path: Vec<FieldElement>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CreatedNote {
    owner: FieldElement,
    amount: DecimalU64,
    blinding: FieldElement,
}

impl TransferClaim {
    fn to_transfer(&self) -> Transfer {
        Transfer {
            root: self.root.0.get(),
            nullifiers: self.nullifiers.map(|number| number.0.get()),
            commitments: self.commitments.map(|number| number.0.get()),
            value_in: Units::new(self.value_in.0),
            value_out: Units::new(self.value_out.0),
            external: transfer::external_data_hash(self.network, &self.sender),
        }
    }
}

impl SpentNote {
    fn to_spent(&self, index: usize) -> Result<NoteSpend, WitnessError> {
        if self.place.0 >> TREE_DEPTH != 0 {
            return Err(WitnessError::NoteIndex { index });
        }
        let sides = (0..TREE_DEPTH).map(|level| self.place.0 >> level & 1 == 1);
        Ok(NoteSpend {
            amount: Units::new(self.amount.0),
            blinding: self.blinding.0.get(),
            sides: sides.collect(),
            siblings: self.path.iter().map(|number| number.0.get()).collect(),
        })
    }
}

impl ClaimDocument for TransferClaim {
    type Witness = TransferWitness;

    fn complete(&mut self, witness: TransferWitness) -> Result<Task, WitnessError> {
        let [first, second] = &witness.spent;
        let secret = TransferSecret {
            spending_key: witness.spending.0.get(),
            spent: [first.to_spent(0)?, second.to_spent(1)?],
            created: witness.made.map(|made| Note {
                owner: made.owner.0.get(),
                amount: Units::new(made.amount.0),
                blinding: made.blinding.0.get(),
            }),
        };
        let transfer = self.to_transfer();
        transfer::check_relation(&transfer, &secret)?;
        let circuit = Box::new(TransferCircuit::new(&transfer, &secret));
        Ok(Task::Snark(SnarkTask::Transfer(circuit)))
    }

    fn verifier_input(&self) -> Result<VerifierInput, ClaimError> {
        Ok(VerifierInput::Inputs(self.to_transfer().inputs().to_vec()))
    }

    fn network(&self) -> Option<GenesisHash> {
        Some(self.network)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SealedBidClaim {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    commitment: Option<FieldElement>,
    from: DecimalU64,
    to: DecimalU64,
    network: GenesisHash,
    /// Hash of the purpose and the recipient of the proof.
    shown: Hash,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SealedBidWitness {
    secret: FieldElement,
    amount: DecimalU64,
    blinding: FieldElement,
}

impl SealedBidClaim {
    fn to_bid_range(&self, commitment: FieldElement) -> BidRange {
        BidRange {
            commitment: commitment.0.get(),
            from: Units::new(self.from.0),
            to: Units::new(self.to.0),
            external: external_data_hash(self.network, self.shown),
        }
    }
}

impl ClaimDocument for SealedBidClaim {
    type Witness = SealedBidWitness;

    fn complete(&mut self, witness: SealedBidWitness) -> Result<Task, WitnessError> {
        let bid = Bid {
            secret: witness.secret.0.get(),
            amount: Units::new(witness.amount.0),
            blinding: witness.blinding.0.get(),
        };
        let commitment = FieldElement(PublicInput::new(bid.commitment()));
        fill_or_compare(&mut self.commitment, commitment, "commitment")?;
        let range = self.to_bid_range(commitment);
        sealed_bid::check_relation(&range, &bid)?;
        let circuit = Box::new(SealedBidCircuit::new(&range, &bid));
        Ok(Task::Snark(SnarkTask::SealedBid(circuit)))
    }

    fn verifier_input(&self) -> Result<VerifierInput, ClaimError> {
        let commitment = require_field(self.commitment, "commitment")?;
        Ok(VerifierInput::Inputs(
            self.to_bid_range(commitment).inputs().to_vec(),
        ))
    }

    fn network(&self) -> Option<GenesisHash> {
        Some(self.network)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct QuorumClaim {
    network: GenesisHash,
    height: Height,
    block: BlockId,
    /// Validator set, in order. The verifier compares it with the set it knows.
    members: Vec<SetMember>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SetMember {
    key: HexBytes<POINT_BYTES>,
    power: VotingPower,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct QuorumWitness {
    /// Attestation of each validator, or null.
    attestations: Vec<Option<HexBytes<ATTESTATION_BYTES>>>,
}

impl QuorumClaim {
    fn attestation_set(&self) -> Result<AttestationSet, ClaimError> {
        let members = self.members.iter().enumerate().map(|(index, member)| {
            let key = AttestationKey::from_bytes(member.key.0);
            let key = key.map_err(|problem| ClaimError::Key { index, problem })?;
            let power = member.power;
            Ok(Attester { key, power })
        });
        let members = members.collect::<Result<_, ClaimError>>()?;
        let slots = SlotCount::new(SLOT_COUNT).expect("four slots are within the limit");
        Ok(AttestationSet::new(members, slots)?)
    }

    fn to_quorum(&self, set: &AttestationSet) -> Quorum {
        Quorum {
            set: set.commitment(),
            message: attestation_message(self.network, self.height, self.block),
        }
    }
}

impl ClaimDocument for QuorumClaim {
    type Witness = QuorumWitness;

    fn complete(&mut self, witness: QuorumWitness) -> Result<Task, WitnessError> {
        let set = self.attestation_set()?;
        let quorum = self.to_quorum(&set);
        let attestations = witness.attestations.iter().enumerate();
        let attestations = attestations.map(|(index, packed)| {
            let decode = |packed: &HexBytes<ATTESTATION_BYTES>| Attestation::decode(&packed.0);
            let decoded = packed.as_ref().map(decode).transpose();
            decoded.map_err(|problem| WitnessError::Attestation { index, problem })
        });
        let attestations: Vec<_> = attestations.collect::<Result<_, WitnessError>>()?;
        quorum::check_relation(&quorum, &set, &attestations)?;
        let circuit = QuorumCircuit::new(&quorum, &set, &attestations);
        Ok(Task::Snark(SnarkTask::Quorum(circuit)))
    }

    fn verifier_input(&self) -> Result<VerifierInput, ClaimError> {
        let quorum = self.to_quorum(&self.attestation_set()?);
        Ok(VerifierInput::Inputs(quorum.inputs().to_vec()))
    }

    fn network(&self) -> Option<GenesisHash> {
        Some(self.network)
    }
}
