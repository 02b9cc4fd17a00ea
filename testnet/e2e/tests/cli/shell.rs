//! Runs the program in its own home directory, without a terminal.

use std::fs::{self, File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use pyralog_keys::{
    AccountIndex, DerivationPath, EncryptOptions, EncryptRandomness, KdfCost, Keystore, Mnemonic,
    Password, derive_key,
};
use pyralog_primitives::SecretKey;
use serde_json::Value;
use tempfile::TempDir;

pub(crate) const PASSWORD: &str = "tr0ub4dor and three";

/// Mnemonic of the keys that [`Shell::plant`] creates.
pub(crate) const MNEMONIC: &str =
    "legal winner thank year wave sausage worth useful legal winner thank yellow";

/// Returns the path of a key file.
pub(crate) fn key_file(name: &str) -> String {
    format!("home/keys/{name}.json")
}

/// Working directory with a home directory and a password file.
pub(crate) struct Shell {
    directory: TempDir,
}

/// Process that is killed when it is dropped.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Returns the arguments of a database without a network. Ports that are not set are free ones.
pub(crate) fn database_args(dir: &str) -> String {
    format!("--role pyramid --data-dir {dir} --with-unused-ports")
}

/// Result of a run.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Shell {
    pub(crate) fn new() -> Self {
        let shell = Self {
            directory: tempfile::tempdir().unwrap(),
        };
        let file = shell.write("password", &format!("{PASSWORD}\n"));
        fs::set_permissions(file, Permissions::from_mode(0o600)).unwrap();
        shell
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        fs::write(self.path(name), text).unwrap();
        self.path(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Writes a key with the lowest password hashing cost, to keep tests fast.
    pub(crate) fn write_key(&self, name: &str, account: u32) -> SecretKey {
        let path = DerivationPath::account(AccountIndex::new(account).unwrap());
        let secret = derive_key(&MNEMONIC.parse::<Mnemonic>().unwrap().to_seed(""), &path);
        let options = EncryptOptions {
            path: Some(path),
            description: "for tests".parse().unwrap(),
            cost: KdfCost::MIN,
            randomness: EncryptRandomness::from_bytes(&[7; EncryptRandomness::BYTES]),
        };
        let password = Password::new(PASSWORD).unwrap();
        let keystore = Keystore::encrypt(&secret, &password, options).unwrap();
        fs::create_dir_all(self.path("home/keys")).unwrap();
        self.write(&key_file(name), &keystore.to_json());
        secret
    }

    /// Returns a command that runs the program in this directory.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        self.program("pyralog", args)
    }

    /// Like [`Self::command`], for any program of the workspace.
    pub(crate) fn program(&self, name: &str, args: &[&str]) -> Command {
        let mut command = Command::new(pyralog_testnet::program_path(name));
        command
            .args(args)
            .current_dir(self.directory.path())
            .env_clear()
            .env("PYRALOG_HOME", self.path("home"))
            .stdin(Stdio::null());
        command
    }

    pub(crate) fn run(&self, args: &[&str]) -> Run {
        Run::execute(&mut self.command(args), "")
    }

    /// Runs `pyralog-node` with the words of a line, until it exits.
    pub(crate) fn run_node(&self, line: &str) -> Run {
        Run::execute(&mut self.program("pyralog-node", &words(line)), "")
    }

    /// Starts `pyralog-node` with the words of a line, and appends its messages to a file.
    pub(crate) fn start_node(&self, log: &str, line: &str) -> Process {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path(log))
            .unwrap();
        let _starting = lock_process_spawn();
        let mut command = self.program("pyralog-node", &words(line));
        Process(
            command
                .stdout(log.try_clone().unwrap())
                .stderr(log)
                .spawn()
                .unwrap(),
        )
    }

    pub(crate) fn run_with_input(&self, args: &[&str], input: &str) -> Run {
        Run::execute(self.command(args).stdin(Stdio::piped()), input)
    }

    /// Runs a command that needs the password.
    pub(crate) fn run_with_password(&self, args: &[&str]) -> Run {
        self.run(&[args, &["--password-file", "password"]].concat())
    }
}

/// Prevents other tests from starting programs. Tests hold this lock while they start a
/// program or lock a file in this process: between fork and exec, a child inherits all
/// open files of its parent, including a lock that the parent releases meanwhile.
pub(crate) fn lock_process_spawn() -> MutexGuard<'static, ()> {
    static STARTING: Mutex<()> = Mutex::new(());
    STARTING.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Run {
    pub(crate) fn execute(command: &mut Command, input: &str) -> Self {
        let starting = lock_process_spawn();
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        drop(starting);
        if let Some(mut stdin) = child.stdin.take() {
            // A program that rejects its arguments reads no input.
            let _ = stdin.write_all(input.as_bytes());
        }
        let output = child.wait_with_output().unwrap();
        let run = Self {
            code: output.status.code().expect("the program was not killed"),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        };
        for text in [&run.stdout, &run.stderr] {
            assert!(!text.contains(PASSWORD), "a password was shown: {run:?}");
            assert!(!text.contains("panicked"), "{run:?}");
        }
        run
    }

    /// Returns the standard output of a successful run that printed no messages.
    #[track_caller]
    pub(crate) fn data(&self) -> &str {
        assert_eq!((self.code, self.stderr.as_str()), (0, ""), "{self:?}");
        &self.stdout
    }

    /// Returns the standard output as JSON.
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        assert_eq!(self.code, 0, "{self:?}");
        serde_json::from_str(&self.stdout).unwrap()
    }

    /// Checks that a run failed with this exit code and message, and printed no data.
    #[track_caller]
    pub(crate) fn assert_error(&self, code: i32, sentence: &str) {
        assert_eq!((self.code, self.stdout.as_str()), (code, ""), "{self:?}");
        assert!(
            self.stderr.contains(sentence),
            "{sentence}\n{}",
            self.stderr
        );
    }
}
