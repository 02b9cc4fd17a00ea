//! Proof file format.
//!
//! ```text
//! "PYRZKP" │ version 1 (u16) │ statement (u32) │ proof, to the end of the file
//! ```
//!
//! Numbers are little-endian. The header is not part of the proved statement: it only
//! identifies the file.

use pyralog_zk::stark::AIR_PROOF_BYTES_MAX;
use pyralog_zk::statement::StatementId;

use crate::zk::catalog::KnownStatement;
use crate::zk::verify_error::VerifyError;

const MAGIC: &[u8] = b"PYRZKP";
const VERSION: u16 = 1;
const HEADER_BYTES: usize = MAGIC.len() + 2 + 4;

/// Maximum size of a proof file, plus one byte, so that an oversized proof is rejected
/// for its size.
pub(crate) const PROOF_FILE_BYTES_MAX: usize = HEADER_BYTES + AIR_PROOF_BYTES_MAX + 1;

/// Returns the content of a proof file.
pub(crate) fn encode(statement: KnownStatement, proof: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + proof.len());
    bytes.extend(MAGIC);
    bytes.extend(VERSION.to_le_bytes());
    bytes.extend(statement.id().get().to_le_bytes());
    bytes.extend(proof);
    bytes
}

/// Returns the statement id and the proof of a file.
pub(crate) fn decode<'a>(
    file: &str,
    bytes: &'a [u8],
) -> Result<(StatementId, &'a [u8]), VerifyError> {
    let other = || VerifyError::NotAProofFile {
        file: file.to_owned(),
    };
    let rest = bytes.strip_prefix(MAGIC).ok_or_else(other)?;
    let (version, rest) = rest.split_first_chunk().ok_or_else(other)?;
    let found = u16::from_le_bytes(*version);
    if found != VERSION {
        let file = file.to_owned();
        return Err(VerifyError::UnsupportedVersion { file, found });
    }
    let (id, proof) = rest.split_first_chunk().ok_or_else(other)?;
    Ok((StatementId::new(u32::from_le_bytes(*id)), proof))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_file_round_trips_and_other_files_are_rejected() {
        let file = encode(KnownStatement::SealedBid, b"proof");
        let read_back = decode("a", &file).unwrap();
        assert_eq!(read_back, (KnownStatement::SealedBid.id(), &b"proof"[..]));
        for length in 0..HEADER_BYTES {
            let refused = decode("a", &file[..length]);
            assert!(matches!(refused, Err(VerifyError::NotAProofFile { .. })));
        }
        let mut newer = file.clone();
        newer[MAGIC.len()] = 2;
        let refused = decode("a", &newer);
        let expected = matches!(
            refused,
            Err(VerifyError::UnsupportedVersion { found: 2, .. })
        );
        assert!(expected, "{refused:?}");
        let mut other = file;
        other[0] = b'p';
        assert!(matches!(
            decode("a", &other),
            Err(VerifyError::NotAProofFile { .. })
        ));
    }
}
