//! Timestamps of proofs, by an authority that OpenSSL plays.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use pyralog_primitives::TimestampMs;
use pyralog_primitives::codec::Canonical;

use crate::chain::Chain;
use crate::http_server;
use crate::shell::{Run, Shell};

const CONFIG: &str = "\
[req]
distinguished_name = name
[name]
[certificate]
extendedKeyUsage = critical,timeStamping
[authority]
default_policy = 1.2.3.4
digests = sha256
serial = serial
signer_digest = sha256
";

/// Timestamp authority with a key of its own.
#[derive(Clone)]
struct Authority {
    directory: PathBuf,
}

impl Authority {
    /// Creates the key and the certificate `NAME/authority.pem`.
    fn new(shell: &Shell, name: &str) -> Self {
        let directory = shell.path(name);
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("config"), CONFIG).unwrap();
        fs::write(directory.join("serial"), "01\n").unwrap();
        let authority = Self { directory };
        authority.openssl(&format!(
            "req -x509 -config config -extensions certificate -newkey ec -pkeyopt \
             ec_paramgen_curve:P-256 -nodes -keyout key -out authority.pem -subj /CN={name}"
        ));
        authority
    }

    fn openssl(&self, arguments: &str) {
        let mut command = Command::new("openssl");
        command.args(arguments.split(' '));
        let run = Run::execute(command.current_dir(&self.directory), "");
        assert_eq!(run.code, 0, "{arguments}: {run:?}");
    }

    fn respond(&self, request: &[u8]) -> Vec<u8> {
        fs::write(self.directory.join("request"), request).unwrap();
        self.openssl(
            "ts -reply -config config -section authority -queryfile request -signer authority.pem \
             -inkey key -out response",
        );
        fs::read(self.directory.join("response")).unwrap()
    }

    /// Responds to requests over HTTP; returns the URL.
    fn serve(&self) -> String {
        let authority = self.clone();
        http_server::start(move |request| (200, authority.respond(request)))
    }
}

/// Returns a shell with a genesis document and a proof.
pub(crate) fn shell_with_proof(chain: &Chain) -> Shell {
    let shell = Shell::new();
    shell.write("net.toml", &chain.document);
    fs::write(shell.path("a.proof"), chain.account_proof().encode()).unwrap();
    shell
}

fn verify(shell: &Shell, proof: &str, certificate: &str, options: &[&str]) -> Run {
    let arguments = ["verify", proof, "--genesis", "net.toml"];
    let timestamp = ["--timestamp", "a.proof.tsr", "--authority-certificate"];
    shell.run(&[&arguments[..], &timestamp, &[certificate], options].concat())
}

#[test]
fn timestamp_of_a_proof_verifies_offline() {
    let shell = shell_with_proof(&Chain::solo("my-net"));
    let url = Authority::new(&shell, "clock").serve();
    let command = ["prove", "timestamp", "a.proof", "--authority", &url];
    let run = shell.run(&command);
    assert_eq!((run.code, run.stdout.as_str()), (0, ""), "{run:?}");
    assert!(run.stderr.contains("wrote a.proof.tsr, a timestamp of 20"));

    let run = verify(&shell, "a.proof", "clock/authority.pem", &[]);
    assert!(
        run.data()
            .contains("\n\ntimestamp  the block existed at 20")
    );
    assert!(run.data().contains("Z, according to CN=clock\n"), "{run:?}");
    let json = verify(
        &shell,
        "a.proof",
        "clock/authority.pem",
        &["--output", "json"],
    );
    let json = json.json();
    assert_eq!(json["proved"], true);
    assert_eq!(json["timestamp"]["authority"], "CN=clock");

    shell.run(&command).assert_error(1, "a.proof.tsr exists");
    let trusted = ["--force", "--authority-certificate", "clock/authority.pem"];
    assert_eq!(shell.run(&[&command[..], &trusted].concat()).code, 0);
}

#[test]
fn request_file_is_for_machines_without_a_connection() {
    let shell = shell_with_proof(&Chain::solo("my-net"));
    let run = shell.run(&["prove", "timestamp", "a.proof", "--request", "a.tsq"]);
    assert!(run.code == 0 && run.stderr.contains("curl"), "{run:?}");
    let request = fs::read(shell.path("a.tsq")).unwrap();
    let response = Authority::new(&shell, "clock").respond(&request);
    fs::write(shell.path("a.proof.tsr"), response).unwrap();
    verify(&shell, "a.proof", "clock/authority.pem", &[]).data();
}

#[test]
fn wrong_timestamps_are_rejected() {
    let chain = Chain::solo("my-net");
    let shell = shell_with_proof(&chain);
    let clock = Authority::new(&shell, "clock");
    Authority::new(&shell, "other");
    shell.run(&["prove", "timestamp", "a.proof", "--request", "a.tsq"]);
    let response = clock.respond(&fs::read(shell.path("a.tsq")).unwrap());
    fs::write(shell.path("a.proof.tsr"), &response).unwrap();
    let other = verify(&shell, "a.proof", "other/authority.pem", &[]);
    other.assert_error(
        1,
        "no valid certificate chain from CN=clock to a trusted certificate",
    );

    let good = chain.account_proof();
    let mut header = good.header.clone();
    header.time = TimestampMs::new(header.time.get() + 1);
    let proof = chain.prove(good.claim, header);
    fs::write(shell.path("b.proof"), proof.encode()).unwrap();
    let foreign = verify(&shell, "b.proof", "clock/authority.pem", &[]);
    foreign.assert_error(1, "not a timestamp of the block headers in this proof file");

    let mut changed = response;
    *changed.last_mut().unwrap() ^= 1;
    fs::write(shell.path("a.proof.tsr"), changed).unwrap();
    let changed = verify(&shell, "a.proof", "clock/authority.pem", &[]);
    changed.assert_error(1, "no valid timestamp from a.proof.tsr");
    let json = verify(
        &shell,
        "a.proof",
        "clock/authority.pem",
        &["--output", "json"],
    );
    assert!(json.stdout.contains("\"step\": \"timestamp\""), "{json:?}");
    verify(&shell, "a.proof", "net.toml", &[]).assert_error(74, "cannot read certificates");
}

#[test]
fn unreachable_authority_is_reported() {
    let shell = shell_with_proof(&Chain::solo("my-net"));
    let command = ["prove", "timestamp", "a.proof", "--authority"];
    let run = |url| shell.run(&[&command[..], &[url]].concat());
    run("http://127.0.0.1:1/").assert_error(69, "no timestamp from http://127.0.0.1:1/");
    run("timestamps.example").assert_error(2, "expected an http:// or https:// URL");
}
