//! Signature of a timestamp, in the Cryptographic Message Syntax (RFC 5652, 5).

use rustls_pki_types::CertificateDer;
use sha1::{Digest, Sha1};
use webpki::EndEntityCert;
use x509_cert::der::asn1::{AnyRef, ObjectIdentifier, OctetStringRef};
use x509_cert::der::{self, Encode, Reader, SliceReader, Tag, TagNumber, Tagged};
use x509_cert::spki::AlgorithmIdentifierRef;

use crate::timestamp::algorithm::{HashAlgorithm, SignatureAlgorithm, is_supported_signature};
use crate::timestamp::error::TimestampError;
use crate::timestamp::message::read_optional;

const SIGNED_DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.2");
const TIMESTAMP_INFO: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.16.1.4");
const CONTENT_TYPE: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.3");
const MESSAGE_DIGEST: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.4");
/// SHA-1 hash of the signer's certificate (RFC 2634).
const SIGNING_CERTIFICATE: ObjectIdentifier =
    ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.16.2.12");
/// Hash of the signer's certificate by any algorithm (RFC 5035).
const SIGNING_CERTIFICATE_V2: ObjectIdentifier =
    ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.16.2.47");

/// Signed content with one signer.
#[derive(Debug)]
pub(crate) struct SignedData<'a> {
    /// Encoded [`crate::timestamp::message::TimestampInfo`].
    pub(crate) content: &'a [u8],
    pub(crate) certificates: Vec<CertificateDer<'a>>,
    hash: HashAlgorithm,
    /// Attributes that the signature covers, without the header of their set.
    attributes: &'a [u8],
    signature: &'a [u8],
}

impl<'a> SignedData<'a> {
    /// Decodes a `ContentInfo` with a timestamp.
    pub(crate) fn decode(token: AnyRef<'a>) -> Result<Self, TimestampError> {
        let mut reader = SliceReader::new(token.value())?;
        check_content_type(&mut reader, SIGNED_DATA)?;
        let signed_data: AnyRef<'_> = SliceReader::new(read_tagged(&mut reader, 0)?)?.decode()?;
        let mut reader = SliceReader::new(signed_data.value())?;
        let _version: u8 = reader.decode()?;
        let _hash_algorithms: AnyRef<'_> = reader.decode()?;
        let content: AnyRef<'_> = reader.decode()?;
        let certificates = read_optional(&mut reader, tag(0))?;
        let _revocation_lists = read_optional(&mut reader, tag(1))?;
        let signers: AnyRef<'_> = reader.decode()?;
        reader.finish()?;

        let mut reader = SliceReader::new(content.value())?;
        check_content_type(&mut reader, TIMESTAMP_INFO)?;
        let mut reader = SliceReader::new(read_tagged(&mut reader, 0)?)?;
        let content: &OctetStringRef = reader.decode()?;

        let mut reader = SliceReader::new(signers.value())?;
        let signer: AnyRef<'_> = reader.decode()?;
        if !reader.is_finished() {
            return Err(TimestampError::SeveralSigners);
        }
        let mut reader = SliceReader::new(signer.value())?;
        let _version: u8 = reader.decode()?;
        // A signed attribute identifies the certificate, too.
        let _signer_name: AnyRef<'_> = reader.decode()?;
        let hash: AlgorithmIdentifierRef<'_> = reader.decode()?;
        let attributes = read_tagged(&mut reader, 0)?;
        let algorithm: AlgorithmIdentifierRef<'_> = reader.decode()?;
        if !is_supported_signature(algorithm.oid) {
            return Err(TimestampError::UnsupportedAlgorithm(algorithm.oid));
        }
        let signature: &OctetStringRef = reader.decode()?;
        Ok(Self {
            content: content.as_bytes(),
            certificates: match certificates {
                Some(set) => read_certificates(set.value())?,
                None => Vec::new(),
            },
            hash: HashAlgorithm::from_oid(hash.oid)?,
            attributes,
            signature: signature.as_bytes(),
        })
    }

    /// Verifies the signature and returns the certificate of the signer, which is in the response
    /// or among `others`. Nothing shows yet that the signer is an authority.
    pub(crate) fn verify<'c>(
        &'c self,
        others: &'c [CertificateDer<'c>],
    ) -> Result<&'c CertificateDer<'c>, TimestampError> {
        let content_type = self.attribute(CONTENT_TYPE)?;
        let digest = self.attribute(MESSAGE_DIGEST)?;
        let digest: Option<&OctetStringRef> = digest.map(AnyRef::decode_as).transpose()?;
        let is_content = content_type.map(AnyRef::decode_as).transpose()? == Some(TIMESTAMP_INFO)
            && digest.is_some_and(|digest| digest.as_bytes() == self.hash.hash(self.content));
        if !is_content {
            return Err(TimestampError::Signature);
        }
        let id = self.signer_id()?;
        let mut certificates = self.certificates.iter().chain(others);
        let certificate = certificates.find(|certificate| id.matches(certificate));
        let certificate = certificate.ok_or(TimestampError::NoCertificate)?;
        let signer = EndEntityCert::try_from(certificate)?;
        // The signature covers the attributes as a set, not with the tag that they have here.
        let message = AnyRef::new(Tag::Set, self.attributes)?.to_der()?;
        let is_valid = |algorithm: &SignatureAlgorithm| {
            let result = signer.verify_signature(algorithm, &message, self.signature);
            result.is_ok()
        };
        if SignatureAlgorithm::with_hash(self.hash)
            .iter()
            .any(is_valid)
        {
            Ok(certificate)
        } else {
            Err(TimestampError::Signature)
        }
    }

    /// Returns the value of a signed attribute. Fails if it occurs twice, or has several values.
    fn attribute(&self, name: ObjectIdentifier) -> Result<Option<AnyRef<'a>>, TimestampError> {
        let mut found = None;
        let mut reader = SliceReader::new(self.attributes)?;
        while !reader.is_finished() {
            let attribute: AnyRef<'_> = reader.decode()?;
            let mut attribute = SliceReader::new(attribute.value())?;
            if attribute.decode::<ObjectIdentifier>()? != name {
                continue;
            }
            let values: AnyRef<'_> = attribute.decode()?;
            let mut values = SliceReader::new(values.value())?;
            let value = values.decode()?;
            if found.replace(value).is_some() || !values.is_finished() {
                return Err(TimestampError::Signature);
            }
        }
        Ok(found)
    }

    /// Returns the hash of the signer's certificate from the signed attributes. It is mandatory in
    /// timestamps.
    fn signer_id(&self) -> Result<CertificateId<'a>, TimestampError> {
        let attribute = self.attribute(SIGNING_CERTIFICATE_V2)?;
        let default = attribute.map(|_| HashAlgorithm::Sha256);
        let attribute = attribute.or(self.attribute(SIGNING_CERTIFICATE)?);
        let attribute = attribute.ok_or(TimestampError::Signature)?;
        let ids: AnyRef<'_> = SliceReader::new(attribute.value())?.decode()?;
        // The first certificate is that of the signer; others may be those of its issuers.
        let id: AnyRef<'_> = SliceReader::new(ids.value())?.decode()?;
        let mut reader = SliceReader::new(id.value())?;
        let algorithm = if default.is_some() && Tag::peek(&reader)? == Tag::Sequence {
            let algorithm: AlgorithmIdentifierRef<'_> = reader.decode()?;
            Some(HashAlgorithm::from_oid(algorithm.oid)?)
        } else {
            default
        };
        let hash: &OctetStringRef = reader.decode()?;
        Ok(CertificateId {
            algorithm,
            hash: hash.as_bytes(),
        })
    }
}

/// Hash of a certificate.
struct CertificateId<'a> {
    /// `None` for SHA-1. It is enough here: nobody can find a second certificate with a given hash.
    algorithm: Option<HashAlgorithm>,
    hash: &'a [u8],
}

impl CertificateId<'_> {
    fn matches(&self, certificate: &[u8]) -> bool {
        match self.algorithm {
            Some(algorithm) => algorithm.hash(certificate) == self.hash,
            None => Sha1::digest(certificate).as_slice() == self.hash,
        }
    }
}

const fn tag(number: u32) -> Tag {
    Tag::ContextSpecific {
        constructed: true,
        number: TagNumber(number),
    }
}

/// Reads the content of a value with this tag.
fn read_tagged<'a>(reader: &mut SliceReader<'a>, number: u32) -> der::Result<&'a [u8]> {
    let value: AnyRef<'_> = reader.decode()?;
    value.tag().assert_eq(tag(number))?;
    Ok(value.value())
}

fn check_content_type(
    reader: &mut SliceReader<'_>,
    expected: ObjectIdentifier,
) -> Result<(), TimestampError> {
    if reader.decode::<ObjectIdentifier>()? == expected {
        Ok(())
    } else {
        Err(TimestampError::NotATimestamp)
    }
}

/// Reads the X.509 certificates of a set, which may contain obsolete formats.
fn read_certificates(set: &[u8]) -> der::Result<Vec<CertificateDer<'_>>> {
    let mut reader = SliceReader::new(set)?;
    let mut certificates = Vec::new();
    while !reader.is_finished() {
        let is_certificate = Tag::peek(&reader)? == Tag::Sequence;
        let bytes = reader.tlv_bytes()?;
        if is_certificate {
            certificates.push(CertificateDer::from(bytes));
        }
    }
    Ok(certificates)
}
