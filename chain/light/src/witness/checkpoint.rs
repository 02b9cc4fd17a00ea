//! Checkpoints (c2sp.org/tlog-checkpoint) and their cosignatures (c2sp.org/tlog-cosignature).

use std::fmt;

use pyralog_primitives::{Hash, LeafCount, TimestampMs};

use crate::witness::key::{LogKey, LogSigningKey, VerifierKey, WitnessKey};
use crate::witness::malformed::{Malformed, decode_hash, encode_base64};
use crate::witness::note::SignatureLine;

/// Milliseconds of a second. Cosignatures contain seconds.
const MILLISECONDS: u64 = 1000;

/// Size and root of a log, with the signature of the log, and cosignatures of witnesses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedCheckpoint {
    /// Name of the log.
    pub(crate) origin: String,
    pub(crate) size: LeafCount,
    pub(crate) root: Hash,
    signatures: Vec<SignatureLine>,
}

/// Error for a checkpoint with an invalid signature by a known key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvalidSignature {
    /// Name of the key.
    pub(crate) signer: String,
}

impl SignedCheckpoint {
    /// Signs the size and the root of a log.
    pub(crate) fn sign(size: LeafCount, root: Hash, key: &LogSigningKey) -> Self {
        let origin = key.verifier_key().name().to_owned();
        let signature = key.sign(&format_text(&origin, size, &root));
        Self {
            origin,
            size,
            root,
            signatures: vec![signature],
        }
    }

    /// Adds cosignatures of a witness.
    pub fn add_cosignatures(&mut self, cosignatures: impl IntoIterator<Item = SignatureLine>) {
        self.signatures.extend(cosignatures);
    }

    /// Decodes a checkpoint, without verifying its signatures.
    pub(crate) fn decode(text: &str) -> Result<Self, Malformed> {
        let expected = || Malformed::new("a checkpoint: origin, size, root, signatures", text);
        let (checkpoint, signatures) = text.split_once("\n\n").ok_or_else(expected)?;
        let mut lines = checkpoint.split('\n');
        let (Some(origin), Some(size), Some(root), None) =
            (lines.next(), lines.next(), lines.next(), lines.next())
        else {
            return Err(expected());
        };
        Ok(Self {
            origin: origin.to_owned(),
            size: size.parse().map_err(|_| expected())?,
            root: decode_hash(root)?,
            signatures: SignatureLine::decode_all(signatures)?,
        })
    }

    fn text(&self) -> String {
        format_text(&self.origin, self.size, &self.root)
    }

    /// Verifies the signature of the log; returns false if there is none by this key.
    pub(crate) fn verify_log(&self, key: &LogKey) -> Result<bool, InvalidSignature> {
        let text = self.text();
        let verify = |signature: &[u8]| key.has_signed(text.as_bytes(), signature).then_some(());
        Ok(!self.verify_signatures(key, verify)?.is_empty())
    }

    /// Verifies the cosignatures of a witness, and returns the earliest time at which it saw this
    /// checkpoint.
    pub(crate) fn verify_witness(
        &self,
        key: &WitnessKey,
    ) -> Result<Option<TimestampMs>, InvalidSignature> {
        let text = self.text();
        let verify = |cosignature: &[u8]| {
            let (time, signature) = cosignature.split_first_chunk()?;
            let time = u64::from_be_bytes(*time);
            let message = format!("cosignature/v1\ntime {time}\n{text}");
            let is_valid = key.has_signed(message.as_bytes(), signature);
            let time = time.checked_mul(MILLISECONDS).map(TimestampMs::new)?;
            is_valid.then_some(time)
        };
        Ok(self.verify_signatures(key, verify)?.into_iter().min())
    }

    /// Verifies all signatures that claim to be by this key, as the standard demands.
    fn verify_signatures<const TYPE: u8, T>(
        &self,
        key: &VerifierKey<TYPE>,
        verify: impl Fn(&[u8]) -> Option<T>,
    ) -> Result<Vec<T>, InvalidSignature> {
        let lines = self.signatures.iter().filter(|line| key.is_named_by(line));
        let invalid = || InvalidSignature {
            signer: key.name().to_owned(),
        };
        lines
            .map(|line| verify(&line.signature).ok_or_else(invalid))
            .collect()
    }
}

impl fmt::Display for SignedCheckpoint {
    /// Writes the checkpoint as a signed note.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.text())?;
        let mut signatures = self.signatures.iter();
        signatures.try_for_each(|signature| writeln!(f, "{signature}"))
    }
}

/// Returns the text that the log signs.
fn format_text(origin: &str, size: LeafCount, root: &Hash) -> String {
    format!("{origin}\n{size}\n{}\n", encode_base64(root.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Key of a Sigsum log in the tests of litewitness.
    const KEY: &str = "sigsum.org/v1/tree/4d6d8825a6bb689d459628312889dfbb0bcd41b5211d9e1ce768b0ff0309e562\
                       +5202289b+Af/cLU2Y5BJNP+r3iMDC+av9eWCD0fBJVDfzAux5zxAP";
    /// Checkpoint of this log.
    const CHECKPOINT: &str = "\
sigsum.org/v1/tree/4d6d8825a6bb689d459628312889dfbb0bcd41b5211d9e1ce768b0ff0309e562
5
QrtXrQZCCvpIgsSmOsah7HdICzMLLyDfxToMql9WTjY=

— sigsum.org/v1/tree/4d6d8825a6bb689d459628312889dfbb0bcd41b5211d9e1ce768b0ff0309e562 \
UgIomw/EOJmWi0i1FQsOj+etB7F8IccFam/jgd6wzRns4QPVmyEZtdvl1U2KEmLOZ/ASRcWJi0tW90dJWAShei7sDww=
";

    #[test]
    fn checkpoint_of_another_program_is_valid() {
        let checkpoint = SignedCheckpoint::decode(CHECKPOINT).unwrap();
        assert_eq!(checkpoint.to_string(), CHECKPOINT);
        assert_eq!(checkpoint.verify_log(&KEY.parse().unwrap()), Ok(true));
        let changed = SignedCheckpoint::decode(&CHECKPOINT.replacen("\n5\n", "\n6\n", 1)).unwrap();
        assert!(changed.verify_log(&KEY.parse().unwrap()).is_err());
    }

    #[test]
    fn extension_lines_are_rejected() {
        let extended = CHECKPOINT.replacen("\n\n", "\nextension\n\n", 1);
        assert!(SignedCheckpoint::decode(&extended).is_err());
    }
}
