//! Submissions to a real witness: `litewitness` of `filippo.io/torchwood`.
//!
//! Run with `make t P=light FLAGS=--run-ignored=only`, after `go install
//! filippo.io/torchwood/cmd/{litewitness,witnessctl}@v0.6.1`. The test writes the proof and the key
//! in `testdata` again.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::fs;
use std::io::Write;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use pyralog_light::timestamp::TimestampedHeaders;
use pyralog_light::witness::{
    Log, LogSigningKey, Policy, SignatureLine, Submission, SubmissionError, TlogProof, WitnessKey,
};
use pyralog_primitives::block::Header;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{LeafIndex, TimestampMs};

fn headers(number: u64) -> TimestampedHeaders {
    let header = include_bytes!("../testdata/block.header");
    let mut header = Header::decode(header).unwrap();
    header.time = TimestampMs::new(header.time.get() + number);
    TimestampedHeaders::new([&header])
}

fn key() -> LogSigningKey {
    LogSigningKey::from_seed(&[1; 32])
}

fn testdata(name: &str) -> PathBuf {
    Path::new("testdata").join(name)
}

fn verify(file: &[u8], witness: &str, number: u64) {
    let policy = Policy {
        log: key().verifier_key(),
        witnesses: vec![witness.parse().unwrap()],
        quorum: NonZeroUsize::MIN,
    };
    let proof = TlogProof::decode(file).unwrap();
    let cosigned = proof.verify(&headers(number), &policy).unwrap();
    assert_eq!(cosigned.witnesses, ["example.com/witness"]);
    assert!(cosigned.time > TimestampMs::new(1_798_000_000_000));
}

/// Process that ends with the test.
struct Process(Child);

impl Process {
    fn start(command: &mut Command) -> Self {
        Self(command.stdout(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Runs a command with its input, and returns its output.
fn run(command: &mut Command, input: &str) -> String {
    let pipes = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = pipes.spawn().unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{command:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Witness that knows the log of [`key`].
struct Witness {
    url: String,
    _processes: [Process; 2],
}

impl Witness {
    fn start(directory: &Path) -> Self {
        let _ = fs::remove_dir_all(directory);
        fs::create_dir_all(directory).unwrap();
        let command = |program: &str, arguments: &str| {
            let mut command = Command::new(program);
            let arguments = arguments.split(' ').filter(|argument| !argument.is_empty());
            command.args(arguments).current_dir(directory);
            command.env("SSH_AUTH_SOCK", "agent");
            command
        };
        run(
            command("ssh-keygen", "-q -t ed25519 -f key").args(["-N", ""]),
            "",
        );
        let agent = Process::start(&mut command("ssh-agent", "-D -a agent"));
        while !directory.join("agent").exists() {}
        run(&mut command("ssh-add", "-q key"), "");
        let fingerprint = run(&mut command("ssh-keygen", "-l -f key.pub"), "");
        let fingerprint = fingerprint.split(' ').nth(1).unwrap();

        let log = key().verifier_key();
        let name = log.name();
        run(
            &mut command("witnessctl", &format!("add-log -db db -origin {name}")),
            "",
        );
        let add_key = format!("add-key -db db -origin {name} -key {log}");
        run(&mut command("witnessctl", &add_key), "");
        let address = format!("127.0.0.1:{}", pyralog_kit::reserve_port());
        let server = Process::start(&mut command(
            "litewitness",
            &format!(
                "-db db -name example.com/witness -ssh-agent agent -listen {address} -key {fingerprint}"
            ),
        ));
        Self {
            url: format!("http://{address}"),
            _processes: [agent, server],
        }
    }

    /// Returns the key on the start page of the witness.
    fn verifier_key(&self) -> WitnessKey {
        let options = ["-sS", "--retry", "9", "--retry-connrefused", &self.url];
        let page = run(Command::new("curl").args(options), "");
        page.lines().find_map(|line| line.parse().ok()).unwrap()
    }

    fn submit(&self, log: &Log) -> Result<Vec<SignatureLine>, SubmissionError> {
        let checkpoint = log.checkpoint(&key());
        let mut submission = Submission::new(log, &checkpoint);
        loop {
            let url = format!("{}/add-checkpoint", self.url);
            let options = ["-sS", "-w", "%{http_code}", "--data-binary", "@-", &url];
            let output = run(Command::new("curl").args(options), &submission.request());
            let (body, status) = output.split_at(output.len() - 3);
            let lines = submission.on_response(status.parse().unwrap(), body.as_bytes())?;
            if let Some(lines) = lines {
                return Ok(lines);
            }
        }
    }
}

#[test]
fn stored_proof_of_a_real_witness_is_valid() {
    let file = fs::read(testdata("litewitness.tlog-proof")).unwrap();
    let witness = fs::read_to_string(testdata("litewitness.key")).unwrap();
    verify(&file, witness.trim_end(), 3);
}

#[test]
#[ignore = "needs litewitness, witnessctl, ssh-agent and curl"]
fn real_witness_cosigns_growth_and_refuses_a_fork() {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("litewitness");
    let witness = Witness::start(&directory);
    let witness_key = witness.verifier_key().to_string();
    let mut log = Log::default();
    for number in 0..7 {
        log.append(&headers(number)).unwrap();
        // The witness misses some sizes, and sees others twice.
        if [0, 2, 3, 6].contains(&number) {
            for _ in 0..2 {
                let mut checkpoint = log.checkpoint(&key());
                checkpoint.add_cosignatures(witness.submit(&log).unwrap());
                let file = log
                    .prove(LeafIndex::new(number / 2), checkpoint)
                    .to_string();
                verify(file.as_bytes(), &witness_key, number / 2);
                fs::write(testdata("litewitness.tlog-proof"), file).unwrap();
            }
        }
    }
    fs::write(testdata("litewitness.key"), format!("{witness_key}\n")).unwrap();

    let missing = Log::decode(&log.encode()[..65 * 5]).unwrap();
    let error = witness.submit(&missing).unwrap_err();
    assert!(
        matches!(error, SubmissionError::MissingEntries { .. }),
        "{error}"
    );
    let mut fork = missing;
    for number in 7..10 {
        fork.append(&headers(number)).unwrap();
        let result = witness.submit(&fork);
        assert!(result.is_err(), "{result:?}");
    }
    assert_eq!(witness.submit(&fork), Err(SubmissionError::Inconsistent));
    log.append(&headers(7)).unwrap();
    assert!(witness.submit(&log).is_ok());
}
