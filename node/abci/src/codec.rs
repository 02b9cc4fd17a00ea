//! Socket protocol: each Protobuf message follows its length as an unsigned varint.
//!
//! `CometBFT` 1 differs from 0.38 in two fields that matter here. It has moved the type of `CheckTx`, which the
//! ledger ignores. And it has moved the key of a validator update, so a response has the key in both places: each
//! version skips the field that it does not know.

use std::io::{Error, ErrorKind, Result};

use prost::Message;
use prost::encoding::bytes;
use tendermint_proto::v0_38::crypto::PublicKey;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::convert::ed25519_key;
use crate::proto::{Response, ValidatorUpdate, response};
use crate::text_fields::{Schema, repair_text};

/// Maximum size of a message. Too low: `PrepareProposal` with a full mempool does not fit; `CometBFT` sends up to
/// 100 MiB there. Too high: a wrong length exhausts the memory.
const MESSAGE_BYTES_MAX: u64 = 128 * 1024 * 1024;

/// Field numbers of a response in [`Response`], and of the validator updates in that response.
const INIT_CHAIN_TAGS: (u32, u32) = (6, 2);
const FINALIZE_BLOCK_TAGS: (u32, u32) = (21, 3);

/// Validator update with the fields of both versions.
#[derive(Message)]
struct CompatibleUpdate {
    #[prost(message, optional, tag = "1")]
    pub_key: Option<PublicKey>,
    #[prost(int64, tag = "2")]
    power: i64,
    #[prost(bytes = "vec", tag = "3")]
    pub_key_bytes: Vec<u8>,
    #[prost(string, tag = "4")]
    pub_key_type: String,
}

/// Reads a message, and repairs the strings in `schema`. Returns `None` if the stream ends before it.
pub(crate) async fn read_message<M: Message + Default>(
    stream: &mut (impl AsyncRead + Unpin),
    schema: Schema,
) -> Result<Option<M>> {
    let too_long = || {
        Error::new(
            ErrorKind::InvalidData,
            "an ABCI message is longer than 128 MiB",
        )
    };
    let mut length = 0;
    for shift in (0..).step_by(7) {
        let byte = match stream.read_u8().await {
            Err(error) if shift == 0 && error.kind() == ErrorKind::UnexpectedEof => {
                return Ok(None);
            }
            byte => byte?,
        };
        length |= u64::from(byte & 0x7f) << shift;
        if length > MESSAGE_BYTES_MAX || shift > MESSAGE_BYTES_MAX.ilog2() {
            return Err(too_long());
        }
        if byte < 0x80 {
            break;
        }
    }
    // Grows with the bytes that arrive, not with the length.
    let mut bytes = Vec::new();
    if (stream.take(length).read_to_end(&mut bytes).await? as u64) < length {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    repair_text(&mut bytes, schema);
    let message = M::decode(prost::bytes::Bytes::from(bytes));
    message
        .map(Some)
        .map_err(|error| Error::new(ErrorKind::InvalidData, error))
}

/// Returns a response with its length.
pub(crate) fn encode_response(response: response::Value) -> Vec<u8> {
    let (mut inner, updates, (tag, updates_tag)) = match response {
        response::Value::InitChain(mut inner) => {
            let updates = std::mem::take(&mut inner.validators);
            (inner.encode_to_vec(), updates, INIT_CHAIN_TAGS)
        }
        response::Value::FinalizeBlock(mut inner) => {
            let updates = std::mem::take(&mut inner.validator_updates);
            (inner.encode_to_vec(), updates, FINALIZE_BLOCK_TAGS)
        }
        other => return Response { value: Some(other) }.encode_length_delimited_to_vec(),
    };
    for update in updates {
        bytes::encode(updates_tag, &compatible(update).encode_to_vec(), &mut inner);
    }
    let mut framed = Vec::new();
    prost::encoding::encode_varint(bytes::encoded_len(tag, &inner) as u64, &mut framed);
    bytes::encode(tag, &inner, &mut framed);
    framed
}

fn compatible(update: ValidatorUpdate) -> CompatibleUpdate {
    CompatibleUpdate {
        pub_key_bytes: ed25519_key(&update)
            .map(|key| key.as_bytes().to_vec())
            .unwrap_or_default(),
        pub_key_type: "ed25519".to_owned(),
        pub_key: update.pub_key,
        power: update.power,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::Request;

    #[tokio::test]
    async fn invalid_lengths_are_rejected() {
        let read = async |mut bytes: &[u8]| {
            read_message::<Request>(&mut bytes, &[])
                .await
                .map_err(|error| error.kind())
        };
        assert_eq!(read(&[]).await, Ok(None));
        assert_eq!(read(&[0]).await, Ok(Some(Request::default())));
        assert_eq!(
            read(&[0xff, 0xff, 0xff, 0x7f]).await,
            Err(ErrorKind::InvalidData)
        );
        assert_eq!(read(&[0x80; 20]).await, Err(ErrorKind::InvalidData));
        assert_eq!(read(&[0x80]).await, Err(ErrorKind::UnexpectedEof));
        assert_eq!(read(&[5, 0]).await, Err(ErrorKind::UnexpectedEof));
    }
}
