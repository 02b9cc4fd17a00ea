//! BLAKE3 of one block as constraints, about 15,000 of them.

use ark_bn254::Fr;
use ark_r1cs_std::uint32::UInt32;
use ark_relations::gr1cs::SynthesisError;
use pyralog_primitives::Domain;

pub(crate) type Word = UInt32<Fr>;

const IV: [u32; 4] = [0x6A09_E667, 0xBB67_AE85, 0x3C6E_F372, 0xA54F_F53A];
const BLOCK_BYTES: u32 = 64;
/// `CHUNK_START`, `CHUNK_END`, `ROOT` and `DERIVE_KEY_MATERIAL`.
const FLAGS: u32 = 1 | 2 | 8 | 64;
const ROUND_COUNT: usize = 7;
const PERMUTATION: [usize; 16] = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8];
/// State words of each quarter-round: the columns, then the diagonals.
const QUARTER_ROUNDS: [[usize; 4]; 8] = [
    [0, 4, 8, 12],
    [1, 5, 9, 13],
    [2, 6, 10, 14],
    [3, 7, 11, 15],
    [0, 5, 10, 15],
    [1, 6, 11, 12],
    [2, 7, 8, 13],
    [3, 4, 9, 14],
];

/// Computes [`Domain::hash`] of exactly 64 bytes. Input and output are little-endian words.
pub(crate) fn hash_block(
    domain: Domain,
    mut block: [Word; 16],
) -> Result<[Word; 8], SynthesisError> {
    let key = domain
        .key()
        .as_chunks()
        .0
        .iter()
        .copied()
        .map(u32::from_le_bytes);
    let words = key.chain(IV).chain([0, 0, BLOCK_BYTES, FLAGS]);
    let mut state: Vec<Word> = words.map(Word::constant).collect();
    for _ in 0..ROUND_COUNT {
        for ([a, b, c, d], pair) in QUARTER_ROUNDS.into_iter().zip(block.chunks(2)) {
            for (word, [first, second]) in pair.iter().zip([[16, 12], [8, 7]]) {
                state[a] =
                    Word::wrapping_add_many(&[state[a].clone(), state[b].clone(), word.clone()])?;
                state[d] = (&state[d] ^ &state[a]).rotate_right(first);
                state[c] = Word::wrapping_add_many(&[state[c].clone(), state[d].clone()])?;
                state[b] = (&state[b] ^ &state[c]).rotate_right(second);
            }
        }
        block = PERMUTATION.map(|index| block[index].clone());
    }
    Ok(std::array::from_fn(|index| {
        &state[index] ^ &state[index + 8]
    }))
}
