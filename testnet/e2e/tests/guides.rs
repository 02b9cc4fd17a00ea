//! Runs the commands of the README and the guides as printed, and compares their output.
//!
//! A block that follows `<!-- run -->` is run. Lines that begin with `$ ` are commands; the
//! others are the expected output, in which `…` stands for any text, and a line `…` for any
//! lines. The blocks of a page share one shell. `<!-- run on=bob with=FILE,FILE -->`
//! continues on another machine: a directory with its own home and its own loopback
//! address, to which the files of the machine before are copied. With `own-addresses`, the page
//! chooses the addresses of its nodes.
//!
//! Each page is a test with the name of its file. One with `<!-- on demand -->` is an ignored test.
//!
//! Pages use fixed ports, so each gets a network namespace. Where the system forbids that, they run one at a time.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::fmt::Write;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

use libtest_mimic::{Arguments, Failed, Trial};
use pyralog_testnet::program_path;

/// Begins the comment before a block that is run.
const MARK: &str = "<!-- run";
/// Separates the outputs of the commands.
const SEPARATOR: &str = "\u{1e}";
/// Wildcard in the expected output.
const ANY: &str = "…";
/// Time limit for the commands of a page, in seconds.
const SECONDS_MAX: &str = "400";
/// Marks a page that takes too long for every run.
const ON_DEMAND: &str = "<!-- on demand -->";
/// Time limit for such a page, in seconds.
const ON_DEMAND_SECONDS_MAX: &str = "3600";

/// Prefix that runs a command in a new network namespace. It needs no privileges.
const IN_NAMESPACE: [&str; 8] = [
    "unshare",
    "--map-current-user",
    "--keep-caps",
    "--net",
    "sh",
    "-c",
    r#"ip link set lo up && exec "$@""#,
    "sh",
];

/// Shell function that continues on another machine. `pyralog-testnet` never chooses its subnet.
const PROLOGUE: &str = r#"exec 2>&1
machine() { # NAME NUMBER FILE...
  local before=$PWD name=$1 number=$2 file
  shift 2
  mkdir -p "$MACHINES/$name" && cd "$MACHINES/$name" || exit 1
  for file in "$@"; do cp -r "$before/$file" . || exit 1; done
  export PYRALOG_HOME=$PWD/.pyralog
  export PYRALOG_P2P__LISTEN=127.0.255.$number:26656
  export PYRALOG_RPC__LISTEN=127.0.255.$number:26657
  export PYRALOG_METRICS__LISTEN=127.0.255.$number:26660
  export PYRALOG_DATABASE__LISTEN=127.0.255.$number:25432
  ((number > 1)) || unset PYRALOG_DATABASE__LISTEN
}
"#;

/// Command and its expected output.
struct Step {
    command: String,
    expected: Vec<String>,
}

/// Commands of a page, and the script that runs them.
struct Guide {
    steps: Vec<Step>,
    script: String,
    is_on_demand: bool,
}

impl Guide {
    fn parse(page: &str) -> Self {
        let mut guide = Self {
            steps: Vec::new(),
            script: PROLOGUE.to_owned(),
            is_on_demand: page.contains(ON_DEMAND),
        };
        let mut machines: Vec<String> = Vec::new();
        let mut current = None;
        for part in page.split(MARK).skip(1) {
            let (options, rest) = part.split_once("-->").unwrap();
            let option = |name: &str| {
                let mut options = options.split_whitespace();
                options.find_map(|option| option.strip_prefix(name))
            };
            let machine = option("on=").map(str::to_owned);
            let machine = machine.or(current.clone()).unwrap_or("first".to_owned());
            if current.as_ref() != Some(&machine) {
                if !machines.contains(&machine) {
                    machines.push(machine.clone());
                }
                let number = machines.iter().position(|name| *name == machine).unwrap() + 1;
                let files = option("with=").unwrap_or_default().replace(',', " ");
                writeln!(guide.script, "machine {machine} {number} {files}").unwrap();
                current = Some(machine);
            }
            if option("own-addresses").is_some() {
                guide
                    .script
                    .push_str("unset PYRALOG_{P2P,RPC,METRICS,DATABASE}__LISTEN\n");
            }
            let block = rest.strip_prefix("\n```console\n");
            guide.add_console_block(block.expect("a console block follows the mark"));
        }
        guide
    }

    fn add_console_block(&mut self, block: &str) {
        for line in block.split("\n```").next().unwrap().lines() {
            if let Some(command) = line.strip_prefix("$ ") {
                writeln!(self.script, "printf '\\036'\n{command}").unwrap();
                self.steps.push(Step {
                    command: command.to_owned(),
                    expected: Vec::new(),
                });
            } else {
                let step = self.steps.last_mut().unwrap();
                step.expected.push(line.to_owned());
            }
        }
    }

    /// Runs the commands and fails with all their differences from the expected output.
    fn run(&self) -> Result<(), Failed> {
        let directory = tempfile::tempdir().unwrap();
        let programs = program_path("pyralog").parent().unwrap().to_owned();
        for program in ["pyralog-node", "pyralog-testnet"] {
            assert_eq!(program_path(program).parent().unwrap(), programs);
        }
        let path = std::env::var("PATH").unwrap();
        let seconds_max = if self.is_on_demand {
            ON_DEMAND_SECONDS_MAX
        } else {
            SECONDS_MAX
        };
        let mut command = Command::new("timeout");
        command.args(["--kill-after=5", seconds_max]);
        let host_ports = File::open(&programs)?;
        // Pages on demand download packages.
        if !self.is_on_demand && can_create_namespace() {
            command.args(IN_NAMESPACE);
        } else {
            host_ports.lock()?;
        }
        let output = command
            .args(["bash", "-c", &self.script])
            .current_dir(directory.path())
            .env("PATH", format!("{}:{path}", programs.display()))
            .env("MACHINES", directory.path())
            .env("PYRALOG_SOURCE", repository())
            .env("PYRALOG_P2P__ALLOW_PRIVATE_ADDRESSES", "true")
            .env_remove("PYRALOG_NODE")
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let mut outputs = text.split(SEPARATOR).skip(1);
        let compare = |step: &Step| {
            let found = outputs.next().unwrap_or("(the command did not run)");
            let lines: Vec<&str> = found.lines().collect();
            let (command, expected) = (&step.command, step.expected.join("\n"));
            (!is_as_expected(&step.expected, &lines))
                .then(|| format!("$ {command}\nprinted\n{found}\ninstead of\n{expected}\n"))
        };
        let differences: Vec<String> = self.steps.iter().filter_map(compare).collect();
        if differences.is_empty() {
            Ok(())
        } else {
            Err(differences.join("\n").into())
        }
    }
}

fn can_create_namespace() -> bool {
    let [program, arguments @ ..] = IN_NAMESPACE;
    let output = Command::new(program).args(arguments).arg("true").output();
    output.is_ok_and(|output| output.status.success())
}

/// Compares lines with the expected ones.
fn is_as_expected(expected: &[String], found: &[&str]) -> bool {
    match expected.split_first() {
        None => found.is_empty(),
        Some((line, rest)) if line == ANY => {
            (0..=found.len()).any(|skipped| is_as_expected(rest, &found[skipped..]))
        }
        Some((line, rest)) => found
            .split_first()
            .is_some_and(|(first, others)| matches(line, first) && is_as_expected(rest, others)),
    }
}

fn matches(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.trim_end().split(ANY);
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = text.trim_end().strip_prefix(first) else {
        return false;
    };
    let mut has_wildcard = false;
    for part in parts {
        has_wildcard = true;
        match rest.find(part) {
            Some(start) => rest = &rest[start + part.len()..],
            None => return false,
        }
    }
    rest.is_empty() || (has_wildcard && pattern.trim_end().ends_with(ANY))
}

fn repository() -> PathBuf {
    fs::canonicalize("../..").unwrap()
}

/// Returns the README and all pages of the book.
fn pages() -> Vec<PathBuf> {
    let mut pages = vec![repository().join("README.md")];
    let mut folders = vec![repository().join("docs/src")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                pages.push(path);
            }
        }
    }
    pages.sort();
    pages
}

fn main() -> ExitCode {
    let (mut trials, mut command_count) = (Vec::new(), 0);
    for page in pages() {
        let guide = Guide::parse(&fs::read_to_string(&page).unwrap());
        if guide.steps.is_empty() {
            continue;
        }
        command_count += guide.steps.len();
        let name = page.strip_prefix(repository()).unwrap().to_str().unwrap();
        let is_ignored = guide.is_on_demand;
        trials.push(Trial::test(name, move || guide.run()).with_ignored_flag(is_ignored));
    }
    assert!(
        trials.len() >= 5 && command_count >= 50,
        "only {command_count} commands on {} pages",
        trials.len()
    );
    trials.push(Trial::test("wildcards_match_any_text_and_lines", || {
        wildcards_match_any_text_and_lines();
        Ok(())
    }));
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

fn wildcards_match_any_text_and_lines() {
    let expect = |pattern: &[&str], found: &[&str]| {
        let pattern: Vec<String> = pattern.iter().map(|&line| line.to_owned()).collect();
        is_as_expected(&pattern, found)
    };
    assert!(expect(&["a…c", "…"], &["abc", "d", "e"]) && expect(&["…"], &[]));
    assert!(expect(&["…", "z"], &["x", "y", "z"]) && expect(&["a…"], &["a"]));
    assert!(!expect(&["a…c"], &["abcd"]) && !expect(&["a"], &["a", "b"]));
    assert!(!expect(&["a", "b"], &["a"]) && !expect(&["…", "z"], &["z", "y"]));
}
