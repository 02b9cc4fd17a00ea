//! Import of ceremony results (`.zkey` files).

use std::collections::BTreeMap;

use ark_bn254::{Bn254, Fq, Fr};
use ark_ff::{Field, PrimeField};
use ark_groth16::{ProvingKey, VerifyingKey};
use ark_relations::gr1cs::{ConstraintSynthesizer, SynthesisError};
use pyralog_zk::groth16::{self, KeyError, KeyHash};
use rand_core::CryptoRng;

use crate::constraints::Constraints;
use crate::key::{CircuitKey, Origin, ProveError};
use crate::zkey_reader::{SectionReader, Sections, ZkeyError};

const GROTH16: u32 = 1;
const FIELD_ELEMENT_BYTES: u32 = 32;
/// Length of a `BLAKE2b` hash.
const HASH_BYTES: usize = 64;

/// Reason why the import of a ceremony result failed. The source of the file must act,
/// unless a variant says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The file is not a well-formed zkey.
    #[error("not a zkey: {0}")]
    Malformed(#[from] ZkeyError),
    /// The zkey is for another proof system or curve.
    #[error("the zkey is not for Groth16 over BN254")]
    WrongProofSystem,
    /// The number of wires, inputs or domain elements does not match the circuit.
    #[error("the zkey has {found} {of}, the circuit has {expected}")]
    SizeMismatch {
        /// Counted quantity.
        of: &'static str,
        /// Count in the circuit.
        expected: usize,
        /// Count in the zkey.
        found: usize,
    },
    /// The zkey has other constraints: it is for another circuit, or the circuit has
    /// changed since.
    #[error("the constraints in the zkey are not those of the circuit")]
    ConstraintMismatch,
    /// The zkey has no contributions: its creator can forge proofs, and anybody can if δ
    /// = γ.
    #[error("the zkey has no contributions")]
    NoContribution,
    /// The verifier rejects the verifying key.
    #[error("the verifier rejects the verifying key in the zkey: {0}")]
    Key(#[from] KeyError),
    /// The synthesis of the circuit failed. This is a bug.
    #[error("circuit synthesis failed")]
    Synthesis(#[source] SynthesisError),
    /// The test proof failed.
    #[error("the test proof with the zkey failed: {0}")]
    Prove(#[from] ProveError),
}

struct Header {
    wire_count: usize,
    public_count: usize,
    domain_size: usize,
    key: VerifyingKey<Bn254>,
    beta: ark_bn254::G1Affine,
    delta: ark_bn254::G1Affine,
}

/// Imports the result of a ceremony for a circuit and creates a test proof with it. The
/// circuit must contain a valid witness. The crate documentation lists what the import
/// does not check.
pub fn import_zkey<C: ConstraintSynthesizer<Fr> + Clone>(
    zkey: &[u8],
    circuit: C,
    rng: &mut impl CryptoRng,
) -> Result<CircuitKey, ImportError> {
    let constraints = Constraints::of(circuit.clone()).map_err(ImportError::Synthesis)?;
    let key = read_key(zkey, &constraints)?;
    key.prove(circuit, rng)?;
    Ok(key)
}

fn read_key(zkey: &[u8], constraints: &Constraints) -> Result<CircuitKey, ImportError> {
    let sections = Sections::read(zkey)?;
    if sections.get(1)?.read_all(1, SectionReader::read_u32)? != [GROTH16] {
        return Err(ImportError::WrongProofSystem);
    }
    let header = header(sections.get(2)?, sections.get(3)?)?;
    check_shape(&header, constraints)?;
    check_constraints(sections.get(4)?, constraints)?;
    check_contributions(sections.get(10)?)?;
    let Header {
        wire_count: wires,
        public_count: public,
        domain_size: domain,
        key,
        beta,
        delta,
    } = header;
    let key = ProvingKey {
        a_query: sections.get(5)?.read_all(wires, SectionReader::read_g1)?,
        b_g1_query: sections.get(6)?.read_all(wires, SectionReader::read_g1)?,
        b_g2_query: sections.get(7)?.read_all(wires, SectionReader::read_g2)?,
        l_query: sections
            .get(8)?
            .read_all(wires - public - 1, SectionReader::read_g1)?,
        h_query: sections.get(9)?.read_all(domain, SectionReader::read_g1)?,
        vk: key,
        beta_g1: beta,
        delta_g1: delta,
    };
    let key = CircuitKey::of(constraints, Origin::Ceremony, key);
    check_verifying_key(&key)?;
    Ok(key)
}

fn header(
    mut content: SectionReader<'_>,
    inputs: SectionReader<'_>,
) -> Result<Header, ImportError> {
    let mut modulus = || -> Result<_, ZkeyError> {
        let bytes = content.read_u32()?;
        Ok((bytes, content.read_integer()?))
    };
    let (base, scalar) = (modulus()?, modulus()?);
    if base != (FIELD_ELEMENT_BYTES, Fq::MODULUS) || scalar != (FIELD_ELEMENT_BYTES, Fr::MODULUS) {
        return Err(ImportError::WrongProofSystem);
    }
    let mut count = || -> Result<usize, ZkeyError> {
        usize::try_from(content.read_u32()?).map_err(|_| ZkeyError::Length)
    };
    let (wires, public, domain) = (count()?, count()?, count()?);
    let (alpha_g1, beta) = (content.read_g1()?, content.read_g1()?);
    let (beta_g2, gamma_g2) = (content.read_g2()?, content.read_g2()?);
    let (delta, delta_g2) = (content.read_g1()?, content.read_g2()?);
    content.expect_end()?;
    // The count comes from the file; it is compared with the circuit before any point is
    // read.
    let points = public.checked_add(1).ok_or(ZkeyError::Length)?;
    Ok(Header {
        wire_count: wires,
        public_count: public,
        domain_size: domain,
        key: VerifyingKey {
            alpha_g1,
            beta_g2,
            gamma_g2,
            delta_g2,
            gamma_abc_g1: inputs.read_all(points, SectionReader::read_g1)?,
        },
        beta,
        delta,
    })
}

fn check_shape(header: &Header, constraints: &Constraints) -> Result<(), ImportError> {
    let domain = (constraints.len() + constraints.public_count + 1).next_power_of_two();
    for (of, expected, found) in [
        ("wires", constraints.wire_count, header.wire_count),
        (
            "public inputs",
            constraints.public_count,
            header.public_count,
        ),
        ("steps of the domain", domain, header.domain_size),
    ] {
        if expected != found {
            return Err(ImportError::SizeMismatch {
                of,
                expected,
                found,
            });
        }
    }
    Ok(())
}

/// Compares the first two matrices with those of the circuit. In the zkey, a constraint
/// for each public wire follows them.
fn check_constraints(mut content: SectionReader<'_>, of: &Constraints) -> Result<(), ImportError> {
    let mut expected = BTreeMap::new();
    for (row, sums) in of.rows.iter().enumerate() {
        for (matrix, sum) in sums[..2].iter().enumerate() {
            let sum = sum
                .iter()
                .map(|(wire, factor)| ((matrix, row, *wire), *factor));
            expected.extend(sum);
        }
    }
    expected.extend((0..=of.public_count).map(|wire| ((0, of.len() + wire, wire), Fr::ONE)));
    let count = content.read_u32()?;
    for _ in 0..count {
        let mut index = || -> Result<usize, ZkeyError> {
            usize::try_from(content.read_u32()?).map_err(|_| ZkeyError::Length)
        };
        let index = (index()?, index()?, index()?);
        let factor = content.read_coefficient()?;
        if expected.remove(&index) != Some(factor) {
            return Err(ImportError::ConstraintMismatch);
        }
    }
    content.expect_end()?;
    if expected.is_empty() {
        Ok(())
    } else {
        Err(ImportError::ConstraintMismatch)
    }
}

/// Checks that there is a contribution; people must compare who contributed.
fn check_contributions(mut content: SectionReader<'_>) -> Result<(), ImportError> {
    // A hash of the circuit's part of the first phase and the number of contributions;
    // the transcript follows.
    content.skip(HASH_BYTES)?;
    if content.read_u32()? == 0 {
        return Err(ImportError::NoContribution);
    }
    Ok(())
}

/// Decodes the verifying key with the verifier, for no network in particular, so that it
/// rejects unsafe keys.
fn check_verifying_key(key: &CircuitKey) -> Result<(), ImportError> {
    let bytes = key.verifying_bytes();
    let inputs = u16::try_from(key.input_count()).unwrap_or(u16::MAX);
    groth16::VerifyingKey::decode(&bytes, KeyHash::of(&bytes), inputs, "")?;
    Ok(())
}
