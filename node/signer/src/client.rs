//! The node's side of the protocol. Each call blocks for at most a few timeouts, and is not retried.

use std::net::{SocketAddr, TcpStream};

use pyralog_consensus::{Position, Statement};
use pyralog_primitives::attestation::Link;
use pyralog_primitives::block::Header;
use pyralog_primitives::{GenesisHash, PublicKey, SignBytes, Signature};
use pyralog_safety::guard::{GuardError, SigningRoot, StakeWatermark};

use crate::channel::{Channel, ChannelError, Side, TIMEOUT, Token};
use crate::message::{GuardRecord, Outcome, Request, Response};

/// Address and credentials of a signer.
#[derive(Clone)]
pub struct Endpoint {
    /// Address at which the signer listens.
    pub address: SocketAddr,
    /// Secret of both sides.
    pub token: Token,
    /// Network of the validator.
    pub genesis: GenesisHash,
}

impl Endpoint {
    fn connect(&self) -> Result<Channel, ChannelError> {
        let stream = TcpStream::connect_timeout(&self.address, TIMEOUT)?;
        Channel::open(stream.into(), Side::Node, &self.token, self.genesis)
    }
}

/// Reason why a request returned no signature.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The signer is unreachable. The caller may repeat the request.
    #[error(transparent)]
    Channel(#[from] ChannelError),
    /// The signer has another key than before. The operator must start it with the right one.
    #[error("the signer has another key, {0}; restart it with this validator's key")]
    KeyMismatch(PublicKey),
    /// The signer accepts another node key only.
    #[error("the signer refuses the node key {0}; pass it to the signer with --node-key")]
    NodeKeyRefused(PublicKey),
    /// The signing guard refused.
    #[error(transparent)]
    Refused(GuardError),
    /// Another node has used the signer, or its guard was replaced.
    #[error("the signer's watermark differs from this node's")]
    GuardChanged,
}

/// Client of a signer. It reconnects when needed.
pub struct Client {
    endpoint: Endpoint,
    channel: Option<Channel>,
    validator: PublicKey,
    /// Records of the guard after the last statement of this client.
    records: Vec<GuardRecord>,
    stake_watermark: StakeWatermark,
}

impl Client {
    /// Connects, and reads the key and the signing history.
    pub fn connect(endpoint: Endpoint) -> Result<Self, ClientError> {
        let mut channel = endpoint.connect()?;
        let response = exchange(&mut channel, &Request::Status)?;
        Ok(Self {
            endpoint,
            channel: Some(channel),
            validator: response.validator,
            records: response.records,
            stake_watermark: response.stake_watermark,
        })
    }

    /// Returns the public key of the validator.
    pub const fn public_key(&self) -> PublicKey {
        self.validator
    }

    /// Returns the address of the signer.
    pub const fn address(&self) -> SocketAddr {
        self.endpoint.address
    }

    /// Returns the signed positions of the last round, in order, with their signing roots if they are known.
    pub fn signed_positions(&self) -> impl Iterator<Item = (Position, Option<SigningRoot>)> {
        self.records
            .iter()
            .map(|record| (record.position(), record.root()))
    }

    /// Returns the latest signatures under proof of stake, as of the last response.
    pub const fn stake_watermark(&self) -> StakeWatermark {
        self.stake_watermark
    }

    /// Signs a vote or a proposal.
    pub fn sign(&mut self, statement: &Statement) -> Result<Signature, ClientError> {
        let bytes = statement.sign_bytes(self.endpoint.genesis);
        let request = Request::SignStatement {
            statement: *statement,
            watermark: self.records.last().copied(),
        };
        let response = self.request(&request, &bytes)?;
        match response.outcome {
            Outcome::Signed(signature) => {
                self.records = response.records;
                Ok(signature)
            }
            Outcome::NotSigned => Err(self.refusal(statement.position(), &bytes)),
            Outcome::GuardChanged => Err(ClientError::GuardChanged),
        }
    }

    /// Signs a link; `None` if the slashing protection refuses.
    pub fn attest(&mut self, link: &Link) -> Result<Option<Signature>, ClientError> {
        self.request_signature(
            &Request::SignAttestation(*link),
            &link.sign_bytes(self.endpoint.genesis),
        )
    }

    /// Signs the header of a block for a slot; `None` if it belongs to another network or proposer, or the
    /// slashing protection refuses.
    pub fn sign_slot(&mut self, header: &Header) -> Result<Option<Signature>, ClientError> {
        self.request_signature(
            &Request::SignBlock(Box::new(header.clone())),
            &header.slot_sign_bytes(),
        )
    }

    /// Signs the proof that binds a node key to the validator.
    pub fn sign_node(&mut self, node: PublicKey) -> Result<Signature, ClientError> {
        let bytes = SignBytes::node_of_validator(self.endpoint.genesis, &node);
        let signature = self.request_signature(&Request::SignNodeKey(node), &bytes)?;
        signature.ok_or(ClientError::NodeKeyRefused(node))
    }

    fn request_signature(
        &mut self,
        request: &Request,
        bytes: &SignBytes,
    ) -> Result<Option<Signature>, ClientError> {
        match self.request(request, bytes)?.outcome {
            Outcome::Signed(signature) => Ok(Some(signature)),
            Outcome::NotSigned | Outcome::GuardChanged => Ok(None),
        }
    }

    /// Sends a request, and verifies a signature in the response: peers would ban the node for an invalid one.
    fn request(&mut self, request: &Request, bytes: &SignBytes) -> Result<Response, ClientError> {
        // The signer closes idle connections, so reconnect once if a reused connection fails.
        let reused = self.channel.take().and_then(|mut channel| {
            let response = exchange(&mut channel, request).ok()?;
            Some((channel, response))
        });
        let (channel, response) = if let Some(reused) = reused {
            reused
        } else {
            let mut channel = self.endpoint.connect()?;
            // A signer with another key must not sign the request.
            let found = exchange(&mut channel, &Request::Status)?.validator;
            if found != self.validator {
                return Err(ClientError::KeyMismatch(found));
            }
            let response = exchange(&mut channel, request)?;
            (channel, response)
        };
        if let Outcome::Signed(signature) = &response.outcome {
            let verified = self.validator.verify(bytes, signature);
            verified.map_err(|_| ChannelError::InvalidMessage)?;
        }
        self.channel = Some(channel);
        self.stake_watermark = response.stake_watermark;
        Ok(response)
    }

    /// Returns the reason why a guard with the known records refuses to sign at a position.
    fn refusal(&self, position: Position, bytes: &SignBytes) -> ClientError {
        let known = self
            .records
            .iter()
            .find(|record| record.position() == position);
        match (known, self.records.last()) {
            (Some(record), _) => ClientError::Refused(GuardError::Conflict {
                position,
                signed: record.root(),
                asked: SigningRoot::of_message(bytes),
            }),
            (None, Some(last)) => ClientError::Refused(GuardError::Regression {
                position,
                watermark: last.position(),
            }),
            (None, None) => ChannelError::InvalidMessage.into(),
        }
    }
}

fn exchange(channel: &mut Channel, request: &Request) -> Result<Response, ChannelError> {
    channel.send(request)?;
    channel.receive(TIMEOUT)
}
