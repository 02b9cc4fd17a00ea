//! Messages between a client and a timestamp authority (RFC 3161, 2.4).

use std::time::Duration;

use x509_cert::der::asn1::{AnyRef, ObjectIdentifier, OctetStringRef};
use x509_cert::der::{self, DateTime, ErrorKind, Reader, SliceReader, Tag, TagNumber, Tagged};
use x509_cert::spki::AlgorithmIdentifierRef;

/// Version of requests and timestamps.
const VERSION: u8 = 1;
/// Length of a time without fractions of a second: `YYYYMMDDhhmmss`.
const TIME_DIGITS: usize = 14;

/// Encodes a request for a timestamp of data with this SHA-256 hash. The request asks for the
/// certificate of the authority.
pub(crate) fn encode_request(hash: &[u8; 32]) -> Vec<u8> {
    // Sequence of the version 1, and a sequence of the algorithm SHA-256 and the hash, …
    const HEAD: &[u8] = &[
        0x30, 0x39, 0x02, 0x01, 0x01, 0x30, 0x31, 0x30, 0x0d, 0x06, 0x09, 0x60, 0x86, 0x48, 0x01,
        0x65, 0x03, 0x04, 0x02, 0x01, 0x05, 0x00, 0x04, 0x20,
    ];
    // … and true.
    const TAIL: &[u8] = &[0x01, 0x01, 0xff];
    [HEAD, hash, TAIL].concat()
}

/// Hash of the data that a timestamp covers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageImprint<'a> {
    pub(crate) algorithm: ObjectIdentifier,
    pub(crate) hash: &'a [u8],
}

/// Response of an authority.
#[derive(Debug)]
pub(crate) struct TimestampResponse<'a> {
    /// 0 or 1 if the response contains a timestamp.
    pub(crate) status: u8,
    /// Reason for a refusal.
    pub(crate) text: String,
    /// Timestamp, as a message of CMS.
    pub(crate) token: Option<AnyRef<'a>>,
}

impl<'a> TimestampResponse<'a> {
    pub(crate) fn decode(bytes: &'a [u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(bytes)?;
        let response = reader.sequence(|reader| {
            let (status, text) = reader.sequence(|reader| {
                let status = reader.decode()?;
                let mut text = String::new();
                while !reader.is_finished() {
                    let value: AnyRef<'_> = reader.decode()?;
                    if value.tag() == Tag::Sequence {
                        text = decode_free_text(value)?;
                    }
                }
                Ok::<_, der::Error>((status, text))
            })?;
            let token = read_optional(reader, Tag::Sequence)?;
            Ok::<_, der::Error>(Self {
                status,
                text,
                token,
            })
        })?;
        reader.finish()?;
        Ok(response)
    }
}

/// Joins the texts of a `PKIFreeText`.
fn decode_free_text(value: AnyRef<'_>) -> der::Result<String> {
    let mut reader = SliceReader::new(value.value())?;
    let mut texts = Vec::new();
    while !reader.is_finished() {
        texts.push(reader.decode::<String>()?);
    }
    Ok(texts.join(" "))
}

/// Signed content of a timestamp (`TSTInfo`).
#[derive(Debug)]
pub(crate) struct TimestampInfo<'a> {
    pub(crate) imprint: MessageImprint<'a>,
    /// Time since 1970.
    pub(crate) time: Duration,
    /// Largest error of the time, if the authority names it.
    pub(crate) accuracy: Option<Duration>,
}

impl<'a> TimestampInfo<'a> {
    pub(crate) fn decode(bytes: &'a [u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(bytes)?;
        let info = reader.sequence(|reader| {
            if reader.decode::<u8>()? != VERSION {
                return Err(reader.error(ErrorKind::Value { tag: Tag::Integer }));
            }
            let _policy: ObjectIdentifier = reader.decode()?;
            let imprint = reader.sequence(|reader| {
                let algorithm: AlgorithmIdentifierRef<'_> = reader.decode()?;
                let hash: &OctetStringRef = reader.decode()?;
                Ok::<_, der::Error>(MessageImprint {
                    algorithm: algorithm.oid,
                    hash: hash.as_bytes(),
                })
            })?;
            let _serial_number: AnyRef<'_> = reader.decode()?;
            let time = decode_time(reader.decode()?)?;
            let accuracy = read_optional(reader, Tag::Sequence)?;
            let accuracy = accuracy.map(decode_accuracy).transpose()?;
            // Nonce, name of the authority and extensions: the signature covers them, and its
            // certificate has a better name.
            while !reader.is_finished() {
                reader.decode::<AnyRef<'_>>()?;
            }
            Ok(Self {
                imprint,
                time,
                accuracy,
            })
        })?;
        reader.finish()?;
        Ok(info)
    }
}

/// Decodes the sum of seconds, milliseconds with the tag 0, and microseconds with the tag 1. Each is
/// optional.
fn decode_accuracy(value: AnyRef<'_>) -> der::Result<Duration> {
    let mut reader = SliceReader::new(value.value())?;
    let mut accuracy = Duration::ZERO;
    while !reader.is_finished() {
        let part: AnyRef<'_> = reader.decode()?;
        let number = AnyRef::new(Tag::Integer, part.value())?.decode_as::<u32>()?;
        accuracy += match part.tag() {
            Tag::Integer => Duration::from_secs(number.into()),
            Tag::ContextSpecific {
                number: TagNumber(0),
                ..
            } => Duration::from_millis(number.into()),
            _ => Duration::from_micros(number.into()),
        };
    }
    Ok(accuracy)
}

/// Decodes a time, which may have fractions of a second here, unlike in certificates. They are
/// ignored.
fn decode_time(value: AnyRef<'_>) -> der::Result<Duration> {
    let error = || der::Error::from(Tag::GeneralizedTime.value_error());
    let digits = value.value().strip_suffix(b"Z").ok_or_else(error)?;
    let (whole, fraction) = digits.split_at_checked(TIME_DIGITS).ok_or_else(error)?;
    let is_fraction = fraction.is_empty()
        || matches!(fraction, [b'.', rest @ ..] if rest.iter().all(u8::is_ascii_digit));
    let is_time = value.tag() == Tag::GeneralizedTime;
    if !is_time || !is_fraction || !whole.iter().all(u8::is_ascii_digit) {
        return Err(error());
    }
    let number = |from: usize, to: usize| {
        let digits = whole[from..to].iter();
        digits.fold(0, |number, digit| number * 10 + u16::from(digit - b'0'))
    };
    // Two digits fit one byte.
    let byte = |from: usize| u8::try_from(number(from, from + 2)).unwrap_or(u8::MAX);
    let time = DateTime::new(number(0, 4), byte(4), byte(6), byte(8), byte(10), byte(12))?;
    Ok(time.unix_duration())
}

/// Reads the next value if it has this tag.
pub(crate) fn read_optional<'a, R: Reader<'a>>(
    reader: &mut R,
    tag: Tag,
) -> der::Result<Option<AnyRef<'a>>> {
    if reader.is_finished() || Tag::peek(reader)? != tag {
        return Ok(None);
    }
    reader.decode().map(Some)
}
