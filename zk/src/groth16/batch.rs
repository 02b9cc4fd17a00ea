//! Batch verification of proofs for one key.
//!
//! A proof holds if `e(A,B) = e(α,β) · e(I,γ) · e(C,δ)`. Each equation is raised to its
//! own random coefficient, and all are multiplied: the right side then has three pairings
//! for any number of proofs. If one equation fails, the product holds with a probability
//! of at most 2⁻¹²⁸, because the coefficients are derived from a hash of all proofs and
//! inputs, so an attacker cannot choose a proof that depends on them.
//!
//! If the product fails, a bisection finds the invalid proofs. It first computes the left
//! side of each, with a second Miller loop per proof. Each part of the bisection costs as
//! much as a single verification: three Miller loops, a final exponentiation and the
//! multiplications of the inputs. There are fewer than two parts per proof. So the number
//! of pairings is linear in the number of proofs, but a batch of invalid proofs costs
//! more than single verifications (see [`batch_compute_max`]). Sums over the proofs of a
//! part are recomputed at each level; they are cheap compared to the pairings.
//!
//! [`batch_compute_max`]: super::batch_compute_max

use ark_bn254::{Bn254, Fq12, Fr, G1Affine, G1Projective};
use ark_ec::pairing::{MillerLoopOutput, Pairing};
use ark_ec::{AffineRepr, CurveGroup, VariableBaseMSM};
use ark_ff::{BigInt, Field, Zero};
use pyralog_primitives::{Domain, Hash};

use super::key::{Groth16Error, VerifyingKey};
use super::proof::{Proof, PublicInput};

/// Maximum number of proofs in a batch. Too high: a batch takes more than an estimated
/// twenty megabytes and runs longer without interruption. At this value, a batch takes an
/// estimated second if all proofs are valid, and up to six seconds (one input) or 25 (64
/// inputs) if none is. Too low: the shared cost is spread over few proofs.
pub const BATCH_COUNT_MAX: usize = 1024;

/// Proof with the public inputs for which it claims to hold.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    /// Proof to verify.
    pub proof: &'a Proof,
    /// Public inputs in the order of the statement.
    pub inputs: &'a [PublicInput],
}

/// Claim that does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidClaim {
    /// Index of the claim in the batch.
    pub index: usize,
    /// Reason of the rejection.
    pub reason: Groth16Error,
}

/// Reason why a batch is not accepted as a whole.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The batch is too large. The caller must split it.
    #[error("the batch has {found} proofs, the maximum is {BATCH_COUNT_MAX}")]
    TooMany {
        /// Number of proofs in the batch.
        found: usize,
    },
    /// These claims are invalid; all others hold. The senders of the invalid ones are at
    /// fault.
    #[error("{} proofs of the batch are invalid, the first at index {}", .0.len(), .0.first().map_or(0, |bad| bad.index))]
    InvalidClaims(Vec<InvalidClaim>),
}

impl VerifyingKey {
    /// Verifies many claims and returns the index of each invalid one.
    pub fn verify_batch(&self, claims: &[Claim<'_>]) -> Result<(), BatchError> {
        let found = claims.len();
        if found > BATCH_COUNT_MAX {
            return Err(BatchError::TooMany { found });
        }
        let (mut bad, mut open) = (Vec::new(), Vec::new());
        let seed = self.batch_seed(claims);
        for (index, claim) in claims.iter().enumerate() {
            match self.check_input_count(claim.inputs) {
                Err(reason) => bad.push(InvalidClaim { index, reason }),
                Ok(()) => open.push((index, claim, coefficient(seed, index))),
            }
        }
        let terms = Term::from_claims(&open);
        if !terms.is_empty() && !self.holds(&left_side(&terms), &terms) {
            self.bisect_invalid(&terms, &mut bad);
        }
        if bad.is_empty() {
            return Ok(());
        }
        bad.sort_by_key(|bad| bad.index);
        Err(BatchError::InvalidClaims(bad))
    }

    /// Reports whether all claims hold. Unlike [`Self::verify_batch`], this takes no longer if some
    /// do not, and has no limit on their number.
    pub fn are_all_valid(&self, claims: &[Claim<'_>]) -> bool {
        if let [claim] = claims {
            return self.verify(claim.proof, claim.inputs).is_ok();
        }
        claims.chunks(BATCH_COUNT_MAX).all(|claims| {
            let has_inputs = |claim: &Claim<'_>| self.check_input_count(claim.inputs).is_ok();
            let seed = self.batch_seed(claims);
            let indexed = claims.iter().enumerate();
            let indexed = indexed.map(|(index, claim)| (index, claim, coefficient(seed, index)));
            let terms = Term::from_claims(&indexed.collect::<Vec<_>>());
            claims.iter().all(has_inputs) && self.holds(&left_side(&terms), &terms)
        })
    }

    /// Hashes all data that a prover can choose.
    fn batch_seed(&self, claims: &[Claim<'_>]) -> Hash {
        let mut hasher = Domain::ProofBatch.hasher();
        hasher.update(self.hash().get().as_bytes());
        for claim in claims {
            hasher.update(&claim.proof.encode());
            hasher.update(&(claim.inputs.len() as u64).to_le_bytes());
            for input in claim.inputs {
                hasher.update(&input.to_bytes());
            }
        }
        hasher.finish()
    }

    /// Reports whether the product of the equations of `terms` holds. `left` is the
    /// product of their left sides.
    fn holds(&self, left: &Fq12, terms: &[Term<'_>]) -> bool {
        let mut numbers = vec![Fr::zero(); self.input_count() + 1];
        for term in terms {
            let coefficient = Fr::from(term.coefficient);
            numbers[0] += coefficient;
            for (number, input) in numbers[1..].iter_mut().zip(term.claim.inputs) {
                *number += coefficient * input.0;
            }
        }
        let thirds: Vec<_> = terms.iter().map(|term| term.claim.proof.0.c).collect();
        let coefficients: Vec<_> = terms.iter().map(|term| term.coefficient).collect();
        let sum = G1Projective::msm_bigint(&thirds, &coefficients);
        let key = &self.prepared;
        let alpha = key.vk.alpha_g1 * -numbers[0];
        let inputs = self.combine(numbers.into_iter());
        let right = G1Projective::normalize_batch(&[alpha, inputs, sum]);
        let right = Bn254::multi_miller_loop(
            right.iter(),
            [
                key.vk.beta_g2.into(),
                key.gamma_g2_neg_pc.clone(),
                key.delta_g2_neg_pc.clone(),
            ],
        );
        Bn254::final_exponentiation(MillerLoopOutput(*left * right.0))
            .is_some_and(|product| product.0 == Fq12::ONE)
    }

    /// Finds the invalid terms of a failed product by bisection.
    fn bisect_invalid(&self, terms: &[Term<'_>], bad: &mut Vec<InvalidClaim>) {
        let sides: Vec<Fq12> = terms.iter().map(|term| left_side(&[*term])).collect();
        // The whole product has already failed, so it is split without another check.
        let mut open = vec![(0, terms.len(), true)];
        while let Some((from, to, known_to_fail)) = open.pop() {
            let (some, sides) = (&terms[from..to], &sides[from..to]);
            if !known_to_fail && self.holds(&sides.iter().product(), some) {
                continue;
            }
            if let [one] = some {
                let (index, reason) = (one.index, Groth16Error::InvalidProof);
                bad.push(InvalidClaim { index, reason });
            } else {
                let middle = usize::midpoint(from, to);
                open.extend([(from, middle, false), (middle, to, false)]);
            }
        }
    }
}

/// Claim with its random coefficient.
#[derive(Clone, Copy)]
struct Term<'a> {
    index: usize,
    claim: &'a Claim<'a>,
    coefficient: BigInt<4>,
    /// Point A of the proof, multiplied by the coefficient.
    a: G1Affine,
}

impl<'a> Term<'a> {
    /// Creates all terms together, so that they share one field inversion.
    fn from_claims(claims: &[(usize, &'a Claim<'a>, [u64; 2])]) -> Vec<Self> {
        let firsts = claims.iter();
        let firsts = firsts.map(|(_, claim, digits)| claim.proof.0.a.mul_bigint(digits));
        let firsts = G1Projective::normalize_batch(&firsts.collect::<Vec<_>>());
        let terms = claims.iter().zip(firsts);
        terms
            .map(|((index, claim, [low, high]), a)| Self {
                index: *index,
                claim,
                coefficient: BigInt::new([*low, *high, 0, 0]),
                a,
            })
            .collect()
    }
}

/// Returns the product of the left sides, before the final exponentiation.
fn left_side(terms: &[Term<'_>]) -> Fq12 {
    let firsts = terms.iter().map(|term| term.a);
    let seconds = terms.iter().map(|term| term.claim.proof.0.b);
    Bn254::multi_miller_loop(firsts, seconds).0
}

/// Returns the 128-bit coefficient of the claim at `index`, never zero, as two limbs with
/// the lower one first.
fn coefficient(seed: Hash, index: usize) -> [u64; 2] {
    let mut hasher = Domain::ProofBatch.hasher();
    hasher
        .update(seed.as_bytes())
        .update(&(index as u64).to_le_bytes());
    let hash = hasher.finish();
    let (digits, _) = hash.as_bytes().as_chunks();
    let [low, high] = [digits[0], digits[1]].map(u64::from_le_bytes);
    [low.max(1), high]
}
