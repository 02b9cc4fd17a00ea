//! Native implementation of the relation.

use std::fmt;

use ark_bn254::Fr;
use ark_ff::PrimeField;
use pyralog_primitives::{Domain, GenesisHash, Hash, SecretKey};

use crate::field::encode_field_element;
use crate::groth16::PublicInput;
use crate::poseidon::{Poseidon, Purpose};
use crate::transfer::{NoteHasher, Units};

/// Public inputs of a range proof for a sealed bid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BidRange {
    /// Commitment to the bid, see [`Bid::commitment`].
    pub commitment: Fr,
    /// Lower bound of the amount, inclusive. Only this type guarantees that it is below
    /// 2⁶⁴; the circuit does not.
    pub from: Units,
    /// Upper bound of the amount, inclusive; the same guarantee applies.
    pub to: Units,
    /// Hash of the external data, see [`external_data_hash`].
    pub external: Fr,
}

impl BidRange {
    /// Returns the public inputs in the order of the statement.
    pub fn inputs(&self) -> [PublicInput; 4] {
        let [from, to] = [self.from, self.to].map(|units| Fr::from(units.get()));
        [self.commitment, from, to, self.external].map(PublicInput::new)
    }
}

/// Witness: the private data of the bidder. `Debug` output contains none of it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Bid {
    /// Secret that is required to prove anything about the bid.
    pub secret: Fr,
    /// Amount of the bid.
    pub amount: Units,
    /// Random value, unique to this bid, that hides the amount in the commitment.
    pub blinding: Fr,
}

impl Bid {
    /// Derives the secrets of a bid from the bidder's key and the [`external_data_hash`] of the auction,
    /// so that the bidder stores nothing.
    pub fn derive(key: &SecretKey, external: Fr, amount: Units) -> Self {
        let [secret, blinding] = [0, 1].map(|index: u8| {
            let fields = (&*key.to_seed(), encode_field_element(external), index);
            // 248 bits, so that the number is uniform below the field order.
            Fr::from_le_bytes_mod_order(&Domain::BidSecret.hash_encoded(&fields).as_bytes()[..31])
        });
        Self {
            secret,
            amount,
            blinding,
        }
    }

    /// Returns the commitment to the bid.
    pub fn commitment(&self) -> Fr {
        let owner = NoteHasher::default().owner(self.secret);
        let inputs = [owner, Fr::from(self.amount.get()), self.blinding];
        let sealed = Poseidon::new(Purpose::Bid).hash(&inputs);
        sealed.expect("the purpose has three inputs")
    }
}

impl fmt::Debug for Bid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bid").finish_non_exhaustive()
    }
}

/// Hashes the external data to which a proof is bound: the network, and the hash of the
/// auction and of the party that submits the proof. In another context, or from another
/// party, the proof is invalid.
pub fn external_data_hash(network: GenesisHash, shown: Hash) -> Fr {
    let part = |number: u8| {
        let mut hasher = Domain::BidBound.hasher();
        hasher
            .update(network.get().as_bytes())
            .update(shown.as_bytes())
            .update(&[number]);
        *hasher.finish().as_bytes()
    };
    // Twice the bits of the field order, so that the reduced value is uniform.
    Fr::from_le_bytes_mod_order([part(0), part(1)].as_flattened())
}

/// Reason why the range of a bid is invalid. Its creator must change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BidError {
    /// The commitment belongs to another bid.
    #[error("the commitment does not match the bid")]
    Commitment,
    /// The amount is below `from`.
    #[error("the bid is below its lower bound")]
    TooLow,
    /// The amount is above `to`.
    #[error("the bid is above its upper bound")]
    TooHigh,
}

/// Checks that the amount of a bid is within its bounds.
pub fn check_relation(range: &BidRange, bid: &Bid) -> Result<(), BidError> {
    if bid.commitment() != range.commitment {
        return Err(BidError::Commitment);
    }
    if bid.amount < range.from {
        return Err(BidError::TooLow);
    }
    if bid.amount > range.to {
        return Err(BidError::TooHigh);
    }
    Ok(())
}
