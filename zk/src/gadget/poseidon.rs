//! Poseidon as constraints, with the same constants and rounds as the native hash.
//!
//! Only the fifth powers cost constraints, three each; all other steps are linear.

use ark_bn254::Fr;
use ark_ff::AdditiveGroup;
use ark_r1cs_std::fields::FieldVar;
use ark_relations::gr1cs::SynthesisError;
use light_poseidon::PoseidonParameters;
use light_poseidon::parameters::bn254_x5::get_poseidon_parameters;

use super::FrVar;
use crate::poseidon::Purpose;

/// Poseidon gadget for one purpose.
pub(crate) struct PoseidonGadget {
    /// State elements before the inputs: the capacity, and the tag of the purpose.
    prefix: Vec<Fr>,
    parameters: PoseidonParameters<Fr>,
    /// Rows of the MDS matrix, as constants.
    mds: Vec<Vec<FrVar>>,
}

impl PoseidonGadget {
    pub(crate) fn new(purpose: Purpose) -> Self {
        Self::of(vec![Fr::ZERO, purpose.tag()], purpose.input_count())
    }

    /// Creates circomlib's hash for this number of inputs, without a tag.
    pub(crate) fn circomlib(inputs: usize) -> Self {
        Self::of(vec![Fr::ZERO], inputs)
    }

    fn of(before: Vec<Fr>, inputs: usize) -> Self {
        let width = u8::try_from(before.len() + inputs).expect("hashes have few inputs");
        let parameters = get_poseidon_parameters(width).expect("widths up to 13 have parameters");
        let constants = |row: &Vec<Fr>| row.iter().copied().map(FrVar::constant).collect();
        Self {
            prefix: before,
            mds: parameters.mds.iter().map(constants).collect(),
            parameters,
        }
    }

    pub(crate) fn hash(&self, inputs: &[&FrVar]) -> Result<FrVar, SynthesisError> {
        let before = self.prefix.iter().copied().map(FrVar::constant);
        let inputs = inputs.iter().map(|input| (*input).clone());
        let mut state: Vec<FrVar> = before.chain(inputs).collect();
        let width = self.parameters.width;
        assert_eq!(state.len(), width, "a hash has one arity");
        let (full, partial) = (self.parameters.full_rounds, self.parameters.partial_rounds);
        for round in 0..full + partial {
            let constants = self.parameters.ark[round * state.len()..].iter();
            for (element, constant) in state.iter_mut().zip(constants) {
                *element += *constant;
            }
            let is_full = !(full / 2..full / 2 + partial).contains(&round);
            let powers = if is_full { state.len() } else { 1 };
            for element in &mut state[..powers] {
                *element = fifth_power(element)?;
            }
            state = self.mix(&state)?;
        }
        Ok(state.swap_remove(0))
    }

    /// Multiplies by the MDS matrix. One linear combination for each row keeps synthesis fast: each is
    /// inlined separately, with up to 60 terms.
    fn mix(&self, state: &[FrVar]) -> Result<Vec<FrVar>, SynthesisError> {
        self.mds
            .iter()
            .map(|row| FrVar::inner_product(row, state))
            .collect()
    }
}

fn fifth_power(element: &FrVar) -> Result<FrVar, SynthesisError> {
    Ok(element.square()?.square()? * element)
}
