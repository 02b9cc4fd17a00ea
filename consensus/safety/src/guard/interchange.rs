//! Slashing protection interchange between guards: a JSON format modelled on EIP-3076.
//!
//! ```json
//! {
//!   "format": "pyralog-guard-interchange",
//!   "version": 1,
//!   "genesis_hash": "…",
//!   "address": "pyr1…",
//!   "signed": [
//!     { "height": "7", "round": "0", "step": "prevote", "signing_root": "…" }
//!   ]
//! }
//! ```
//!
//! An export contains the signed positions in the round of the watermark. An import
//! accepts any list and uses its highest round.

use pyralog_consensus::Position;
use pyralog_primitives::{Address, GenesisHash};
use serde::{Deserialize, Serialize};

use crate::guard::attestations::StakeWatermark;
use crate::guard::error::InterchangeError;
use crate::guard::record::byte_count;
use crate::guard::signed::SignedPosition;

/// Maximum size of an interchange. Too low: lists of other tools are rejected. Too high:
/// a wrong file fills memory.
pub const INTERCHANGE_BYTES_MAX: usize = 1024 * 1024;
/// Version that this program reads and writes.
pub const INTERCHANGE_VERSION: u32 = 1;
/// Maximum number of entries in one interchange. An export has up to four. Too high: full
/// signing histories are accepted, which no guard exports.
pub const SIGNED_COUNT_MAX: usize = 4096;

const FORMAT: &str = "pyralog-guard-interchange";

/// Records of the signatures of a key on a network, as far as another guard needs them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Interchange {
    format: String,
    version: u32,
    genesis_hash: GenesisHash,
    address: Address,
    signed: Vec<SignedPosition>,
    /// Watermark of the attestation guard.
    #[serde(default, skip_serializing_if = "StakeWatermark::is_empty")]
    pub proof_of_stake: StakeWatermark,
}

/// Fields that every version has.
#[derive(Deserialize)]
struct VersionHeader {
    format: String,
    version: u32,
}

impl Interchange {
    /// Creates an interchange from the signed positions of a key.
    pub fn new(
        genesis_hash: GenesisHash,
        address: Address,
        signed_positions: Vec<SignedPosition>,
    ) -> Result<Self, InterchangeError> {
        let interchange = Self {
            format: FORMAT.to_owned(),
            version: INTERCHANGE_VERSION,
            genesis_hash,
            address,
            signed: signed_positions,
            proof_of_stake: StakeWatermark::default(),
        };
        interchange.check_entry_count()
    }

    fn check_entry_count(self) -> Result<Self, InterchangeError> {
        let found = self.signed.len();
        if found <= SIGNED_COUNT_MAX {
            return Ok(self);
        }
        let max = SIGNED_COUNT_MAX;
        Err(InterchangeError::TooManyEntries { found, max })
    }

    /// Returns the network.
    pub const fn genesis_hash(&self) -> GenesisHash {
        self.genesis_hash
    }

    /// Returns the address of the key.
    pub const fn address(&self) -> Address {
        self.address
    }

    /// Returns the signed positions, in any order.
    pub fn signed_positions(&self) -> &[SignedPosition] {
        &self.signed
    }

    /// Returns the highest signed position.
    pub fn watermark(&self) -> Option<Position> {
        self.signed.iter().map(SignedPosition::position).max()
    }

    /// Encodes the interchange as JSON, with a trailing newline.
    pub fn to_json(&self) -> String {
        let json = serde_json::to_string_pretty(self);
        json.expect("an interchange is numbers and texts") + "\n"
    }

    /// Parses an interchange.
    pub fn from_json(text: &[u8]) -> Result<Self, InterchangeError> {
        if text.len() > INTERCHANGE_BYTES_MAX {
            return Err(InterchangeError::TooLong {
                bytes: byte_count(text.len()),
                bytes_max: byte_count(INTERCHANGE_BYTES_MAX),
            });
        }
        let malformed = |error: serde_json::Error| InterchangeError::Malformed {
            problem: error.to_string(),
        };
        let value: serde_json::Value = serde_json::from_slice(text).map_err(malformed)?;
        // The header is read from the parsed value, because later versions may have other
        // fields.
        let beginning =
            VersionHeader::deserialize(&value).map_err(|_| InterchangeError::UnknownFormat)?;
        if beginning.format != FORMAT {
            return Err(InterchangeError::UnknownFormat);
        }
        let (found, ours) = (beginning.version, INTERCHANGE_VERSION);
        if found > ours {
            return Err(InterchangeError::NewerVersion { found, ours });
        }
        // The text is parsed a second time, because this detects duplicate fields.
        let interchange: Self = serde_json::from_slice(text).map_err(malformed)?;
        interchange.check_entry_count()
    }
}

/// Result of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportReport {
    /// The watermark before the import.
    pub before: Option<Position>,
    /// The watermark after the import.
    pub after: Option<Position>,
    /// Positions at which both sides have signed different messages: the key has
    /// double-signed, and the network may slash it. The import accepts them, because
    /// ignoring them would be more dangerous.
    pub conflicts: Vec<Position>,
}
