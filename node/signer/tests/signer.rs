//! The signer as a process, with real clients and broken connections.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use pyralog_consensus::Statement;
use pyralog_genesis::document::{NewDocument, new_document, validator_entry};
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_keys::{EncryptOptions, EncryptRandomness, KdfCost, Keystore, Password};
use pyralog_primitives::attestation::Link;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{
    Amount, BlockId, GenesisHash, Hash, Height, Round, SecretKey, SignBytes, TimestampMs,
};
use pyralog_safety::guard::GuardError;
use pyralog_signer::{ChannelError, Client, ClientError, Endpoint, Token};
use tempfile::TempDir;

const TOKEN: &str = "0123456789abcdefghijklmnopqrstuv";

fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed(&[seed; 32])
}

fn vote(height: u64, block: u8) -> Statement {
    Statement::Vote {
        kind: VoteKind::Precommit,
        height: Height::new(height),
        round: Round::FIRST,
        value: Some(BlockId::new(Hash::new([block; 32]))),
    }
}

/// Signer process with its files. It has the keys `1` and `2`.
struct SignerProcess {
    home: TempDir,
    child: Child,
    endpoint: Endpoint,
}

impl SignerProcess {
    fn start() -> Self {
        let home = tempfile::tempdir().unwrap();
        let mut document = new_document(&NewDocument {
            chain_id: "test".parse().unwrap(),
            time: TimestampMs::new(1_700_000_000_000),
            consensus: ConsensusKind::Tendermint,
            membership: None,
        });
        let public_key = key(1).public_key();
        let possession = key(1).sign(&SignBytes::proof_of_possession("test", &public_key));
        document += &validator_entry(
            &"one".parse().unwrap(),
            &public_key,
            Amount::from_tokens(1),
            &possession,
        );
        fs::create_dir(home.path().join("keys")).unwrap();
        for seed in [1, 2] {
            let options = EncryptOptions {
                path: None,
                description: "test".parse().unwrap(),
                cost: KdfCost::MIN,
                randomness: EncryptRandomness::from_bytes(&[0; EncryptRandomness::BYTES]),
            };
            let keystore =
                Keystore::encrypt(&key(seed), &Password::new("password").unwrap(), options)
                    .unwrap();
            fs::write(
                home.path().join(format!("keys/{seed}.json")),
                keystore.to_json(),
            )
            .unwrap();
        }
        for (name, text) in [
            ("net.toml", document.as_str()),
            ("password", "password"),
            ("token", TOKEN),
        ] {
            fs::write(home.path().join(name), text).unwrap();
        }
        let listen = SocketAddr::from(([127, 0, 0, 1], pyralog_kit::reserve_port()));
        let (child, address) = spawn(&home, "1", listen);
        let endpoint = Endpoint {
            address,
            token: Token::new(TOKEN).unwrap(),
            genesis: Genesis::parse(&document).unwrap().hash(),
        };
        Self {
            home,
            child,
            endpoint,
        }
    }

    fn connect(&self) -> Client {
        Client::connect(self.endpoint.clone()).unwrap()
    }

    fn kill(&mut self) {
        let _ = self.child.kill();
        self.child.wait().unwrap();
    }

    fn restart(&mut self, key: &str) {
        self.kill();
        self.child = spawn(&self.home, key, self.endpoint.address).0;
    }
}

impl Drop for SignerProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

fn command(home: &TempDir, key: &str, address: SocketAddr) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_pyralog-signer"));
    let arguments = format!(
        "--home . --genesis net.toml --password-file password --token-file token --validator-key {key} --listen {address}"
    );
    command.current_dir(home.path()).args(arguments.split(' '));
    command.arg(format!("--node-key={}", self::key(3).public_key()));
    command
}

fn spawn(home: &TempDir, key: &str, address: SocketAddr) -> (Child, SocketAddr) {
    let mut child = command(home, key, address)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap())
        .lines()
        .map_while(Result::ok);
    let address = lines.find_map(|line| line.split_once("address=")?.1.parse().ok());
    thread::spawn(move || lines.count());
    (child, address.unwrap())
}

#[test]
fn signer_never_double_signs_across_crashes() {
    let mut signer = SignerProcess::start();
    let mut client = signer.connect();
    for height in 2..6 {
        let signature = client.sign(&vote(height, 1)).unwrap();
        assert_eq!(
            signature,
            key(1).sign(&vote(height, 1).sign_bytes(signer.endpoint.genesis))
        );
        signer.restart("1");
        let conflict = client.sign(&vote(height, 2));
        assert!(
            matches!(
                conflict,
                Err(ClientError::Refused(GuardError::Conflict { .. }))
            ),
            "{conflict:?}"
        );
        let earlier = signer.connect().sign(&vote(height - 1, 2));
        assert!(
            matches!(
                earlier,
                Err(ClientError::Refused(GuardError::Regression { .. }))
            ),
            "{earlier:?}"
        );
        assert_eq!(client.sign(&vote(height, 1)).unwrap(), signature);
    }
}

#[test]
fn signer_refuses_a_surround_vote_after_a_crash() {
    let link = |source: u64, target: u64| {
        let checkpoint = |epoch: u64| (epoch, epoch, [0_u8; 32]);
        borsh::from_slice::<Link>(
            &borsh::to_vec(&(0_u32, checkpoint(source), checkpoint(target))).unwrap(),
        )
        .unwrap()
    };
    let mut signer = SignerProcess::start();
    let mut client = signer.connect();
    for _repeated in 0..2 {
        assert!(client.attest(&link(2, 3)).unwrap().is_some());
    }
    signer.restart("1");
    assert!(client.attest(&link(1, 4)).unwrap().is_none());
    assert!(client.attest(&link(3, 4)).unwrap().is_some());
}

#[test]
fn second_node_and_lost_guard_are_detected() {
    let mut signer = SignerProcess::start();
    let (mut first, mut second) = (signer.connect(), signer.connect());
    first.sign(&vote(1, 1)).unwrap();
    assert!(matches!(
        second.sign(&vote(2, 2)),
        Err(ClientError::GuardChanged)
    ));
    first.sign(&vote(2, 1)).unwrap();

    signer.kill();
    fs::remove_dir_all(signer.home.path().join("guard")).unwrap();
    signer.restart("1");
    assert!(matches!(
        first.sign(&vote(2, 2)),
        Err(ClientError::GuardChanged)
    ));
}

#[test]
fn signer_with_another_key_signs_nothing() {
    let mut signer = SignerProcess::start();
    let mut client = signer.connect();
    signer.restart("2");
    assert!(matches!(
        client.sign(&vote(1, 1)),
        Err(ClientError::KeyMismatch(_))
    ));
    assert_eq!(signer.connect().signed_positions().count(), 0);
}

#[test]
fn handshake_needs_the_token_and_the_genesis_hash() {
    let signer = SignerProcess::start();
    let (mut other_token, mut other_network) = (signer.endpoint.clone(), signer.endpoint.clone());
    other_token.token = Token::new(&TOKEN.to_uppercase()).unwrap();
    other_network.genesis = GenesisHash::new(Hash::new([1; 32]));
    for endpoint in [other_token, other_network] {
        assert!(matches!(
            Client::connect(endpoint),
            Err(ClientError::Channel(ChannelError::Handshake))
        ));
    }
    for garbage in [&[0, 0][..], &[0xff; 4096], b"GET / HTTP/1.1\r\n\r\n"] {
        let mut stream = TcpStream::connect(signer.endpoint.address).unwrap();
        stream.write_all(garbage).unwrap();
        assert_eq!(stream.read(&mut [0]).unwrap_or(0), 0);
    }
    signer.connect().sign(&vote(1, 1)).unwrap();
}

#[test]
fn only_the_allowed_node_key_may_identify_as_the_validator() {
    let signer = SignerProcess::start();
    signer.connect().sign_node(key(3).public_key()).unwrap();
    let refused = signer.connect().sign_node(key(4).public_key());
    assert!(
        matches!(refused, Err(ClientError::NodeKeyRefused(_))),
        "{refused:?}"
    );
}

#[test]
fn silent_connections_do_not_lock_the_node_out() {
    let signer = SignerProcess::start();
    let _flood: Vec<_> = (0..400)
        .map(|_| TcpStream::connect(signer.endpoint.address).unwrap())
        .collect();
    signer.connect().sign(&vote(1, 1)).unwrap();
}

#[test]
fn second_signer_cannot_open_the_guard() {
    let signer = SignerProcess::start();
    let output = command(&signer.home, "1", ([127, 0, 0, 1], 0).into())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(73), "{output:?}");
}

/// Forwards connections to a signer, and records what nodes send. If `drops_response` is set, it closes the
/// connection instead of the next response.
fn start_proxy(
    signer: SocketAddr,
    drops_response: Arc<AtomicBool>,
    sent: Arc<Mutex<Vec<u8>>>,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut node in listener.incoming().map(Result::unwrap) {
            let mut signer = TcpStream::connect(signer).unwrap();
            let mut buffer = [0; 2048];
            // Requests and responses alternate, and each is one segment.
            while let Ok(count @ 1..) = node.read(&mut buffer) {
                sent.lock().unwrap().extend(&buffer[..count]);
                signer.write_all(&buffer[..count]).unwrap();
                let count = signer.read(&mut buffer).unwrap();
                if drops_response.swap(false, Ordering::SeqCst) {
                    break;
                }
                node.write_all(&buffer[..count]).unwrap();
            }
        }
    });
    address
}

#[test]
fn lost_response_is_repeated_and_a_replay_signs_nothing() {
    let mut signer = SignerProcess::start();
    let (drops_response, sent) = (
        Arc::<AtomicBool>::default(),
        Arc::<Mutex<Vec<u8>>>::default(),
    );
    let address = start_proxy(
        signer.endpoint.address,
        Arc::clone(&drops_response),
        Arc::clone(&sent),
    );
    let mut client = Client::connect(Endpoint {
        address,
        ..signer.endpoint.clone()
    })
    .unwrap();
    client.sign(&vote(1, 1)).unwrap();
    let recorded = sent.lock().unwrap().clone();
    drops_response.store(true, Ordering::SeqCst);
    client.sign(&vote(2, 1)).unwrap();
    assert!(!drops_response.load(Ordering::SeqCst));

    // An empty guard would accept the recorded request.
    signer.kill();
    fs::remove_dir_all(signer.home.path().join("guard")).unwrap();
    signer.restart("1");
    let mut stream = TcpStream::connect(signer.endpoint.address).unwrap();
    stream.write_all(&recorded).unwrap();
    let _ = stream.shutdown(Shutdown::Write);
    let _ = stream.read_to_end(&mut Vec::new());
    assert_eq!(signer.connect().signed_positions().count(), 0);
}
