//! Poseidon over BN254, a hash that is cheap inside a circuit.
//!
//! Parameters and results are those of circomlib: x⁵, eight full rounds, and as many
//! partial rounds as the paper requires for the width; the capacity comes first and is
//! zero; the result is the first element of the state.
//!
//! Invariant: each purpose has a fixed number of inputs, and its own domain tag as the
//! first of them. Poseidon does not pad, so without tags, lists of different lengths or
//! purposes could have the same hash.
//!
//! Assumption: collisions and preimages cost what the paper states, about 127 bits.
//! Poseidon is a young hash; where no circuit needs it, use BLAKE3.

use ark_bn254::Fr;
use light_poseidon::{Poseidon as Permutation, PoseidonHasher};

/// Maximum number of inputs. No parameters are published here for more; circuits hash
/// longer lists in trees.
pub const POSEIDON_INPUT_COUNT_MAX: usize = 12;

/// Error for a wrong number of inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("wrong number of hash inputs: {found}, expected {expected}")]
pub struct WrongInputCount {
    /// Required number of inputs.
    pub expected: usize,
    /// Number of inputs passed.
    pub found: usize,
}

/// Purpose of a hash. Its tag and its number of inputs never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Parent of two tree nodes.
    TreeNode,
    /// Owner key, derived from a spending secret.
    Owner,
    /// Note commitment over owner, amount and blinding.
    Note,
    /// Nullifier over a spending secret and a note commitment.
    Nullifier,
    /// Link of the hash chain over a set: the previous hash, then the key (two
    /// coordinates) and the voting power of the next member.
    Member,
    /// Bid commitment over bidder, amount and blinding.
    Bid,
    /// Message of a rollup transaction: the packed transition and its context.
    RollupMessage,
    /// Link of the hash chain over a rollup batch: the previous hash, then the packed transition, its
    /// context and the y-coordinate of the signer's key.
    RollupData,
}

impl Purpose {
    /// Returns the domain tag, which is the first input.
    pub fn tag(self) -> Fr {
        // Small numbers, which circuits use as constants.
        Fr::from(match self {
            Self::TreeNode => 1u64,
            Self::Owner => 2,
            Self::Note => 3,
            Self::Nullifier => 4,
            Self::Member => 5,
            Self::Bid => 6,
            Self::RollupMessage => 7,
            Self::RollupData => 8,
        })
    }

    /// Returns the number of inputs besides the tag.
    pub const fn input_count(self) -> usize {
        match self {
            Self::Owner => 1,
            Self::TreeNode | Self::Nullifier | Self::RollupMessage => 2,
            Self::Note | Self::Bid => 3,
            Self::Member | Self::RollupData => 4,
        }
    }
}

/// Poseidon hasher for one purpose. Creation is expensive because it loads the constants,
/// so reuse the hasher.
pub struct Poseidon {
    /// Domain tag; `None` for circomlib's untagged hash.
    tag: Option<Fr>,
    inputs: usize,
    permutation: Permutation<Fr>,
}

impl Poseidon {
    /// Creates the hasher for `purpose`.
    pub fn new(purpose: Purpose) -> Self {
        let inputs = purpose.input_count();
        Self {
            tag: Some(purpose.tag()),
            inputs,
            permutation: permutation(inputs + 1),
        }
    }

    /// Creates circomlib's hasher for this number of inputs, without a tag. Use it only
    /// for external standards such as EdDSA-Poseidon. Returns `None` for 0 or more than
    /// [`POSEIDON_INPUT_COUNT_MAX`].
    pub fn circomlib(inputs: usize) -> Option<Self> {
        (1..=POSEIDON_INPUT_COUNT_MAX)
            .contains(&inputs)
            .then(|| Self {
                tag: None,
                inputs,
                permutation: permutation(inputs),
            })
    }

    /// Hashes the inputs. Their number must match the purpose.
    pub fn hash(&mut self, inputs: &[Fr]) -> Result<Fr, WrongInputCount> {
        let (expected, found) = (self.inputs, inputs.len());
        if found != expected {
            return Err(WrongInputCount { expected, found });
        }
        let all: Vec<Fr> = self.tag.iter().chain(inputs).copied().collect();
        let hash = self.permutation.hash(&all);
        Ok(hash.expect("the permutation was made for this many"))
    }
}

fn permutation(inputs: usize) -> Permutation<Fr> {
    Permutation::<Fr>::new_circom(inputs).expect("callers ask for 1 to 12 inputs")
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn parse_number(text: &Value) -> Fr {
        text.as_str().unwrap().parse().ok().unwrap()
    }

    #[test]
    fn hashes_match_circomlib() {
        let text = include_str!("../testdata/outside/poseidon.json");
        let vectors: Value = serde_json::from_str(text).unwrap();
        let mut checked = 0;
        for vector in vectors["hashes"].as_array().unwrap() {
            let inputs: Vec<Fr> = (vector["inputs"].as_array().unwrap().iter())
                .map(parse_number)
                .collect();
            let expected = parse_number(&vector["outputs"][0]);
            let hash = |inputs: &[Fr]| {
                let Some(initial) = vector.get("initial") else {
                    let mut poseidon = Poseidon::circomlib(inputs.len()).unwrap();
                    return poseidon.hash(inputs).unwrap();
                };
                let initial = parse_number(initial);
                let made = Permutation::<Fr>::with_domain_tag_circom(inputs.len(), initial);
                made.unwrap().hash(inputs).unwrap()
            };
            assert_eq!(hash(&inputs), expected, "{vector}");
            for changed in 0..inputs.len() {
                let mut inputs = inputs.clone();
                inputs[changed] += Fr::from(1);
                assert_ne!(hash(&inputs), expected, "{vector}");
            }
            checked += 1;
        }
        assert_eq!(checked, 6);
    }

    #[test]
    fn wrong_number_of_inputs_is_rejected() {
        let mut node = Poseidon::new(Purpose::TreeNode);
        let inputs = [Fr::from(5); 3];
        for found in [0, 1, 3] {
            let expected = 2;
            let refused = node.hash(&inputs[..found]);
            assert_eq!(refused, Err(WrongInputCount { expected, found }));
        }
        assert!(node.hash(&inputs[..2]).is_ok());
        assert!(Poseidon::circomlib(0).is_none());
        assert!(Poseidon::circomlib(13).is_none());
    }

    #[test]
    fn purposes_do_not_collide_on_the_same_inputs() {
        let inputs = [Fr::from(5), Fr::from(6)];
        let hash = |purpose| Poseidon::new(purpose).hash(&inputs).unwrap();
        assert_ne!(hash(Purpose::TreeNode), hash(Purpose::Nullifier));
        let untagged = Poseidon::circomlib(2).unwrap().hash(&inputs).unwrap();
        assert_ne!(hash(Purpose::TreeNode), untagged);
    }

    #[test]
    fn tag_is_the_first_input() {
        let inputs = [Fr::from(9), Fr::from(10)];
        let tagged = Poseidon::new(Purpose::Nullifier).hash(&inputs).unwrap();
        let all = [Fr::from(4), Fr::from(9), Fr::from(10)];
        let plain = Poseidon::circomlib(3).unwrap().hash(&all).unwrap();
        assert_eq!(tagged, plain);
    }

    #[test]
    fn reused_hasher_gives_the_same_result() {
        let mut node = Poseidon::new(Purpose::TreeNode);
        let inputs = [Fr::from(1), Fr::from(2)];
        assert_eq!(node.hash(&inputs), node.hash(&inputs));
    }
}
