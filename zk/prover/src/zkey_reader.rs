//! Parser of snarkjs' `.zkey` files.
//!
//! ```text
//! "zkey" │ version 1 (u32) │ sections (u32)
//! section: kind (u32) │ bytes (u64) │ content
//! ```
//!
//! Invariants: each section is read within its own bytes and to its end, and none appears
//! twice; numbers are below their modulus; points are on their curve, in the subgroup,
//! and canonical. Allocations are bounded by the length of the file.

use std::collections::BTreeMap;

use ark_bn254::{Fq, Fq2, Fr, G1Affine, G2Affine};
use ark_ec::AffineRepr;
use ark_ec::short_weierstrass::{Affine, SWCurveConfig};
use ark_ff::{BigInt, PrimeField, Zero};

/// Maximum number of sections. snarkjs writes ten; the parser ignores any others.
const SECTION_COUNT_MAX: u32 = 16;

/// Error in the format of a zkey. The source of the file is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ZkeyError {
    /// The file has another type or version.
    #[error("not a zkey file of version 1")]
    Magic,
    /// The file declares too many sections.
    #[error("the zkey has {found} sections, the maximum is {SECTION_COUNT_MAX}")]
    SectionCount {
        /// Declared number of sections.
        found: u32,
    },
    /// A section appears twice.
    #[error("section {kind} appears twice")]
    DuplicateSection {
        /// Type of the section.
        kind: u32,
    },
    /// A section is missing.
    #[error("section {kind} is missing")]
    MissingSection {
        /// Type of the section.
        kind: u32,
    },
    /// A section is truncated or has trailing bytes.
    #[error("a section is truncated or has trailing bytes")]
    Length,
    /// A number is not canonical.
    #[error("a number is not below its modulus")]
    NotCanonical,
    /// A point is invalid.
    #[error("a point is not on its curve or not in its subgroup")]
    Point,
}

/// Sections of a zkey by type.
pub(crate) struct Sections<'a>(BTreeMap<u32, &'a [u8]>);

impl<'a> Sections<'a> {
    pub(crate) fn read(bytes: &'a [u8]) -> Result<Self, ZkeyError> {
        let mut content = SectionReader(bytes);
        let head = content.read_array::<8>().map_err(|_| ZkeyError::Magic)?;
        if head != b"zkey\x01\0\0\0" {
            return Err(ZkeyError::Magic);
        }
        let found = content.read_u32()?;
        if found > SECTION_COUNT_MAX {
            return Err(ZkeyError::SectionCount { found });
        }
        let mut sections = BTreeMap::new();
        for _ in 0..found {
            let kind = content.read_u32()?;
            let length = u64::from_le_bytes(*content.read_array()?);
            let length = usize::try_from(length).map_err(|_| ZkeyError::Length)?;
            let section = content.read_bytes(length)?;
            if sections.insert(kind, section).is_some() {
                return Err(ZkeyError::DuplicateSection { kind });
            }
        }
        content.expect_end()?;
        Ok(Self(sections))
    }

    pub(crate) fn get(&self, kind: u32) -> Result<SectionReader<'a>, ZkeyError> {
        let section = self.0.get(&kind);
        let section = section.ok_or(ZkeyError::MissingSection { kind })?;
        Ok(SectionReader(section))
    }
}

/// Remaining bytes of a section.
pub(crate) struct SectionReader<'a>(&'a [u8]);

impl<'a> SectionReader<'a> {
    fn read_bytes(&mut self, length: usize) -> Result<&'a [u8], ZkeyError> {
        let (taken, left) = self.0.split_at_checked(length).ok_or(ZkeyError::Length)?;
        self.0 = left;
        Ok(taken)
    }

    fn read_array<const N: usize>(&mut self) -> Result<&'a [u8; N], ZkeyError> {
        let (taken, left) = self.0.split_first_chunk().ok_or(ZkeyError::Length)?;
        self.0 = left;
        Ok(taken)
    }

    pub(crate) fn skip(&mut self, length: usize) -> Result<(), ZkeyError> {
        self.read_bytes(length).map(drop)
    }

    pub(crate) fn read_u32(&mut self) -> Result<u32, ZkeyError> {
        Ok(u32::from_le_bytes(*self.read_array()?))
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks that no bytes are left.
    pub(crate) const fn expect_end(&self) -> Result<(), ZkeyError> {
        if self.is_empty() {
            Ok(())
        } else {
            Err(ZkeyError::Length)
        }
    }

    /// Reads a number as it is, not in Montgomery form.
    pub(crate) fn read_integer(&mut self) -> Result<BigInt<4>, ZkeyError> {
        let limbs = self.read_array::<32>()?.as_chunks().0;
        let mut number = BigInt::zero();
        for (limb, bytes) in number.0.iter_mut().zip(limbs) {
            *limb = u64::from_le_bytes(*bytes);
        }
        Ok(number)
    }

    /// Reads a coordinate in Montgomery form, the internal representation of the library.
    fn coordinate(&mut self) -> Result<Fq, ZkeyError> {
        let number = self.read_integer()?;
        if number >= Fq::MODULUS {
            return Err(ZkeyError::NotCanonical);
        }
        Ok(Fq::new_unchecked(number))
    }

    /// Reads a coefficient of a constraint: snarkjs converts it to Montgomery form twice.
    pub(crate) fn read_coefficient(&mut self) -> Result<Fr, ZkeyError> {
        let number = self.read_integer()?;
        if number >= Fr::MODULUS {
            return Err(ZkeyError::NotCanonical);
        }
        Ok(Fr::new_unchecked(Fr::new_unchecked(number).into_bigint()))
    }

    pub(crate) fn read_g1(&mut self) -> Result<G1Affine, ZkeyError> {
        let (x, y) = (self.coordinate()?, self.coordinate()?);
        if x.is_zero() && y.is_zero() {
            return Ok(G1Affine::zero());
        }
        check_point(G1Affine::new_unchecked(x, y))
    }

    pub(crate) fn read_g2(&mut self) -> Result<G2Affine, ZkeyError> {
        let x = Fq2::new(self.coordinate()?, self.coordinate()?);
        let y = Fq2::new(self.coordinate()?, self.coordinate()?);
        if x.is_zero() && y.is_zero() {
            return Ok(G2Affine::zero());
        }
        check_point(G2Affine::new_unchecked(x, y))
    }

    /// Reads this many points and checks that no bytes follow.
    pub(crate) fn read_all<T>(
        mut self,
        count: usize,
        mut read: impl FnMut(&mut Self) -> Result<T, ZkeyError>,
    ) -> Result<Vec<T>, ZkeyError> {
        let mut all = Vec::new();
        for _ in 0..count {
            all.push(read(&mut self)?);
        }
        self.expect_end()?;
        Ok(all)
    }
}

fn check_point<C: SWCurveConfig>(point: Affine<C>) -> Result<Affine<C>, ZkeyError> {
    if point.is_on_curve() && point.is_in_correct_subgroup_assuming_on_curve() {
        Ok(point)
    } else {
        Err(ZkeyError::Point)
    }
}
