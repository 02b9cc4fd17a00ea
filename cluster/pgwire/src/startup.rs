//! Start of a connection: encryption, protocol version, cancel requests and authentication.
//!
//! Before the client is authenticated, the server reads at most 10,000 bytes at a time. It
//! reads an `SSLRequest` without a buffer, so no unencrypted bytes can end up behind the TLS
//! handshake (CVE-2021-23214).

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use pgwire::api::auth::sasl::scram::ScramServerAuth;
use pgwire::api::auth::sasl::{SCRAM_SHA_256_METHOD, SCRAM_SHA_256_PLUS_METHOD};
use pgwire::error::PgWireError;
use pgwire::messages::cancel::CancelRequest;
use pgwire::messages::startup::{
    Authentication as AuthenticationMessage, GssEncRequest, NegotiateProtocolVersion,
    PasswordMessageFamily, SslRequest, Startup,
};
use pgwire::messages::{
    DecodeContext, PgWireBackendMessage, PgWireFrontendMessage, ProtocolVersion,
};
use pgwire::tokio::server::MaybeTls;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::error::SqlError;
use crate::scram::ScramVerifier;
use crate::server::Server;
use crate::session::{Backend, Login};
use crate::settings::Authentication;
use crate::stream::{Failure, MessageStream, Received, SMALL_MESSAGE_BYTES_MAX};
use crate::value::to_str;

/// Packets before the startup message: one request for TLS and one for GSSAPI.
const REQUEST_COUNT_MAX: usize = 2;
/// Length of the shortest packet: its length and a code.
const PACKET_BYTES_MIN: usize = 8;
/// Version 3.0 of the protocol.
const PROTOCOL_VERSION: i32 = 3 << 16;

/// Startup message of a client.
pub(crate) struct ClientStartup {
    message: Startup,
    is_encrypted: bool,
    /// Whether the client is a task of this process.
    is_local: bool,
}

/// Negotiates encryption and reads the startup message. Returns `None` after a cancel request.
pub(crate) async fn open<B>(
    server: &Server<B>,
    mut transport: MaybeTls,
) -> io::Result<Option<(MessageStream, ClientStartup)>> {
    let mut request_count = 0;
    let mut packet = loop {
        let packet = read_packet(&mut transport).await?;
        let is_tls_request = SslRequest::is_ssl_request_packet(&packet);
        if !is_tls_request && !GssEncRequest::is_gss_enc_request_packet(&packet) {
            break packet;
        }
        request_count += 1;
        if request_count > REQUEST_COUNT_MAX {
            return Err(invalid("too many requests for encryption"));
        }
        transport = match (transport, &server.settings.tls) {
            (MaybeTls::Plain(mut socket), Some(tls)) if is_tls_request => {
                socket.write_all(b"S").await?;
                MaybeTls::Tls(Box::new(tls.acceptor.accept(socket).await?))
            }
            (mut transport, _) => {
                transport.write_all(b"N").await?;
                transport.flush().await?;
                transport
            }
        };
    };
    if !CancelRequest::is_cancel_request_packet(&packet) {
        to_str(&packet[PACKET_BYTES_MIN..]).map_err(io::Error::other)?;
    }
    let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
    context.awaiting_frontend_ssl = false;
    match PgWireFrontendMessage::decode(&mut packet, &context) {
        Ok(Some(PgWireFrontendMessage::CancelRequest(request))) => {
            if let Some(secret) = request.secret_key.as_i32() {
                server.registry.cancel(request.pid, secret);
            }
            Ok(None)
        }
        Ok(Some(PgWireFrontendMessage::Startup(message))) => {
            let is_encrypted = matches!(transport, MaybeTls::Tls(_));
            let is_local = matches!(transport, MaybeTls::Unix(_));
            let stream = MessageStream::new(
                transport,
                server.settings.limits.message_bytes_max,
                server.settings.write_timeout,
            );
            let startup = ClientStartup {
                message,
                is_encrypted,
                is_local,
            };
            Ok(Some((stream, startup)))
        }
        Ok(_) => Err(invalid("expected a startup message")),
        Err(error) => Err(io::Error::other(error)),
    }
}

async fn read_packet(transport: &mut MaybeTls) -> io::Result<BytesMut> {
    let mut packet = BytesMut::zeroed(PACKET_BYTES_MIN);
    transport.read_exact(&mut packet).await?;
    let [a, b, c, d, ..] = packet[..] else {
        unreachable!("the packet has {PACKET_BYTES_MIN} bytes");
    };
    let length = usize::try_from(i32::from_be_bytes([a, b, c, d]))
        .ok()
        .filter(|length| (PACKET_BYTES_MIN..=SMALL_MESSAGE_BYTES_MAX).contains(length))
        .ok_or_else(|| invalid("invalid length of startup packet"))?;
    packet.resize(length, 0);
    transport
        .read_exact(&mut packet[PACKET_BYTES_MIN..])
        .await?;
    Ok(packet)
}

fn invalid(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

impl ClientStartup {
    /// Checks the parameters and authenticates the user.
    pub(crate) async fn log_in<B: Backend>(
        self,
        server: &Server<B>,
        stream: &mut MessageStream,
        address: SocketAddr,
        process_id: i32,
    ) -> Result<Login, Failure> {
        let is_encrypted = self.is_encrypted;
        self.negotiate_version(stream)?;
        let authentication = if self.is_local {
            &Authentication::Trust
        } else {
            &server.settings.authentication
        };
        let login = Login {
            process_id,
            is_password_checked: matches!(authentication, Authentication::Scram { .. }),
            ..login(self.message.parameters, address, is_encrypted)?
        };
        if server.settings.is_tls_required && !is_encrypted && !self.is_local {
            let message = "the server requires TLS: connect with sslmode=require";
            return Err(SqlError::fatal("28000", message).into());
        }
        if let Authentication::Scram { secret } = authentication {
            let tls = server.settings.tls.as_ref().filter(|_| is_encrypted);
            let binding = tls.and_then(|tls| tls.scram.as_ref());
            let verifier = async {
                let verifier = server.backend.find_verifier(&login.user).await?;
                Ok(verifier.unwrap_or_else(|| ScramVerifier::of_unknown_user(&login.user, secret)))
            };
            authenticate(stream, binding, &login.user, verifier).await?;
        }
        stream.put(&PgWireBackendMessage::Authentication(
            AuthenticationMessage::Ok,
        ))?;
        stream.set_authenticated();
        Ok(login)
    }

    /// Offers version 3.0 to clients that ask for a later one or for its options.
    fn negotiate_version(&self, stream: &mut MessageStream) -> Result<(), Failure> {
        let names = self.message.parameters.keys();
        let options: Vec<String> = names
            .filter(|name| name.starts_with("_pq_."))
            .cloned()
            .collect();
        if self.message.protocol_number_minor > 0 || !options.is_empty() {
            stream.put(&PgWireBackendMessage::NegotiateProtocolVersion(
                NegotiateProtocolVersion::new(PROTOCOL_VERSION, options),
            ))?;
        }
        Ok(())
    }
}

fn login(
    mut parameters: BTreeMap<String, String>,
    address: SocketAddr,
    is_encrypted: bool,
) -> Result<Login, SqlError> {
    let user = parameters
        .remove("user")
        .filter(|user| !user.is_empty())
        .ok_or_else(|| SqlError::fatal("28000", "the startup message names no user"))?;
    let database = parameters
        .remove("database")
        .filter(|database| !database.is_empty())
        .unwrap_or_else(|| user.clone());
    if let Some(replication) = parameters.remove("replication")
        && !matches!(replication.as_str(), "false" | "off" | "no" | "0")
    {
        let message = "the replication protocol is not supported";
        return Err(SqlError::fatal("0A000", message));
    }
    let mut settings = match parameters.remove("options") {
        Some(options) => parse_options(&options)?,
        None => BTreeMap::new(),
    };
    parameters.retain(|name, _| !name.starts_with("_pq_."));
    settings.append(&mut parameters);
    Ok(Login {
        user,
        database,
        settings,
        address,
        is_encrypted,
        is_password_checked: false,
        process_id: 0,
    })
}

/// Parses settings in the form of command line options: `-c name=value --name=value`. A
/// backslash makes a space part of the value.
fn parse_options(options: &str) -> Result<BTreeMap<String, String>, SqlError> {
    let mut arguments = vec![String::new()];
    let mut characters = options.chars();
    while let Some(character) = characters.next() {
        match character {
            ' ' | '\t' | '\n' | '\r' => arguments.push(String::new()),
            character => {
                let escaped = (character == '\\').then(|| characters.next()).flatten();
                if let Some(argument) = arguments.last_mut() {
                    argument.push(escaped.unwrap_or(character));
                }
            }
        }
    }
    let mut settings = BTreeMap::new();
    let mut arguments = arguments.iter().filter(|argument| !argument.is_empty());
    while let Some(argument) = arguments.next() {
        let setting = match argument.strip_prefix("-c") {
            Some("") => arguments.next().map(String::as_str),
            Some(setting) => Some(setting),
            None => argument.strip_prefix("--"),
        };
        let (name, value) = setting
            .and_then(|setting| setting.split_once('='))
            .ok_or_else(|| {
                let message = format!("invalid command-line argument for server: {argument}");
                SqlError::fatal("42601", message)
            })?;
        settings.insert(name.replace('-', "_"), value.to_owned());
    }
    Ok(settings)
}

/// Authenticates a user by SCRAM-SHA-256. With the binding to the TLS certificate, a server in
/// between cannot use the messages.
async fn authenticate(
    stream: &mut MessageStream,
    binding: Option<&ScramServerAuth>,
    user: &str,
    verifier: impl Future<Output = Result<ScramVerifier, SqlError>>,
) -> Result<(), Failure> {
    let mut mechanisms = vec![SCRAM_SHA_256_METHOD.to_owned()];
    if binding.is_some() {
        mechanisms.insert(0, SCRAM_SHA_256_PLUS_METHOD.to_owned());
    }
    let is_offered = |mechanism: &String| mechanisms.contains(mechanism);
    send(stream, AuthenticationMessage::SASL(mechanisms.clone())).await?;
    let first = receive_password(stream)
        .await?
        .into_sasl_initial_response()
        .map_err(|error| refuse(&error, user))?;
    let data = first
        .data
        .filter(|_| is_offered(&first.auth_method))
        .ok_or_else(|| SqlError::fatal("08P01", "client selected an invalid SASL mechanism"))?;

    let without_binding = ScramServerAuth::new();
    let (reply, exchange) = binding
        .unwrap_or(&without_binding)
        .on_client_first_message_with_secret(&data, verifier.await?.into_secret())
        .map_err(|error| refuse(&error, user))?;
    send(stream, AuthenticationMessage::SASLContinue(reply.into())).await?;
    let last = receive_password(stream)
        .await?
        .into_sasl_response()
        .map_err(|error| refuse(&error, user))?;
    let reply = exchange
        .on_client_final_message(&last.data)
        .map_err(|error| refuse(&error, user))?;
    let reply = Bytes::from(reply);
    stream.put(&PgWireBackendMessage::Authentication(
        AuthenticationMessage::SASLFinal(reply),
    ))
}

fn refuse(error: &PgWireError, user: &str) -> SqlError {
    match error {
        PgWireError::InvalidPassword(_) => {
            let message = format!("password authentication failed for user \"{user}\"");
            SqlError::fatal("28P01", message)
        }
        error => SqlError::fatal("08P01", format!("malformed SCRAM message: {error}")),
    }
}

async fn send(stream: &mut MessageStream, message: AuthenticationMessage) -> Result<(), Failure> {
    stream.put(&PgWireBackendMessage::Authentication(message))?;
    stream.flush().await
}

async fn receive_password(stream: &mut MessageStream) -> Result<PasswordMessageFamily, Failure> {
    match stream.receive().await? {
        Received::Message(PgWireFrontendMessage::PasswordMessageFamily(message)) => Ok(message),
        Received::Message(_) => Err(SqlError::fatal("08P01", "expected a password").into()),
        Received::Invalid { error, .. } => Err(error.into()),
        Received::Closed => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_settings() {
        let settings = parse_options(r"-c search_path=a\ b  --statement-timeout=5 -cx=y=z");
        let expected = [
            ("search_path", "a b"),
            ("statement_timeout", "5"),
            ("x", "y=z"),
        ];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(settings, Ok(expected.into()));
        for invalid in ["-c", "x", "-c x", "--x", "-d 5"] {
            assert_eq!(parse_options(invalid).unwrap_err().code(), "42601");
        }
    }

    #[test]
    fn database_is_named_like_the_user() {
        let parse = |parameters: &[(&str, &str)]| {
            let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            let address = SocketAddr::from(([127, 0, 0, 1], 1));
            login(parameters.iter().map(owned).collect(), address, false)
        };
        assert_eq!(parse(&[("user", "a")]).unwrap().database, "a");
        assert_eq!(parse(&[("database", "a")]).unwrap_err().code(), "28000");
        let replication = parse(&[("user", "a"), ("replication", "database")]);
        assert_eq!(replication.unwrap_err().code(), "0A000");
    }
}
