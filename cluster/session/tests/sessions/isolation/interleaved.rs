//! Interleaved sessions, compared with `PostgreSQL`.
//!
//! `testdata/interleaved` has scripts with `PostgreSQL`'s answers: rows, counts, SQLSTATEs, and which
//! statements waited for locks. `cases.txt` and `locks.txt` are written by hand: add lines without answers.
//! `random.txt` is generated. `make oracle` records both. To run only the recorders of
//! this crate:
//!
//! ```text
//! scripts/postgres.sh make t P=session T=sessions F=record FLAGS=--run-ignored=only
//! ```

use std::path::{Path, PathBuf};

use tokio_postgres::{Client, Config, NoTls};

use super::SERIALIZABLE;
use super::generate::{Generator, ROWS, TABLES};
use super::players::{Observer, Players};
use super::script::{Script, Step, read_scripts, write_scripts};
use crate::chain::start_members;
use crate::{Server, rows};

/// Scripts in `random.txt`.
const SCRIPT_COUNT: usize = 450;
/// Statements of a script before its sessions end.
const STEP_COUNT: usize = 14;
/// Sessions in the largest script.
const SESSION_COUNT: usize = 3;
/// Servers that share the scripts. Too low: they wait for the disk.
const SERVER_COUNT: usize = 4;

/// Numbers of scripts whose answers differ from `PostgreSQL`'s, with the reasons.
type Exceptions = &'static [(usize, &'static str)];

const CASE_EXCEPTIONS: Exceptions = &[(
    26,
    "a transaction cannot use a key that a row of its snapshot has",
)];

const EXCEPTIONS: Exceptions = &[
    (
        76,
        "a session can strengthen its lock although another one waits",
    ),
    (
        430,
        "rows are locked in the order of their keys, which prevents this deadlock",
    ),
];

fn path(name: &str) -> PathBuf {
    let folder = Path::new("testdata/interleaved");
    folder.join(name)
}

fn read(name: &str) -> Vec<Script> {
    read_scripts(&std::fs::read_to_string(path(name)).unwrap())
}

/// Runs a script until an answer differs. Returns a description of the difference.
async fn find_difference(players: &mut Players, script: &Script) -> Option<String> {
    for (number, step) in script.steps.iter().enumerate() {
        let (_, found) = Step::run(players, step.session, &step.sql).await;
        if found == step.answers {
            continue;
        }
        // Both servers may abort other transactions to keep them serializable.
        let is_aborted = found.contains("40001") || step.answers.contains("40001");
        if is_aborted && script.uses(SERIALIZABLE) {
            return None;
        }
        let steps = script.steps[..number].iter().map(ToString::to_string);
        let steps: Vec<_> = steps.collect();
        return Some(format!("{}\n{step}\n  found {found}", steps.join("\n")));
    }
    None
}

/// Runs every `SERVER_COUNT`th script on a server. Returns the number of each with its difference.
async fn compare(scripts: Vec<(usize, Script)>, is_shared: bool) -> Vec<(usize, Option<String>)> {
    let dir = tempfile::tempdir().unwrap();
    let server = if is_shared {
        start_members(dir.path(), 1).await.remove(0)
    } else {
        Server::start(dir.path()).await
    };
    let control = server.connect().await;
    rows(&control, TABLES).await.unwrap();
    let mut clients = Vec::new();
    for _ in 0..SESSION_COUNT {
        clients.push(server.connect().await);
    }
    let mut players = Players::new(clients, Observer::Pyralog(server.database.clone()));
    let mut results = Vec::new();
    for (number, script) in scripts {
        rows(&control, ROWS).await.unwrap();
        results.push((number, find_difference(&mut players, &script).await));
        players.reset().await;
    }
    drop((players, control));
    server.stop().await;
    results
}

async fn check(name: &str, exceptions: Exceptions, is_shared: bool) {
    let scripts = read(name);
    let scripts: Vec<_> = (1..).zip(scripts).collect();
    let tasks = (0..SERVER_COUNT).map(|server| {
        let own = scripts.iter().skip(server).step_by(SERVER_COUNT);
        tokio::spawn(compare(own.cloned().collect(), is_shared))
    });
    let mut differences = Vec::new();
    for task in tasks.collect::<Vec<_>>() {
        for (number, difference) in task.await.unwrap() {
            let exception = exceptions.iter().find(|(known, _)| *known == number);
            match (difference, exception) {
                (Some(difference), None) => differences.push((number, difference)),
                (None, Some((_, reason))) => {
                    panic!("script {number} is no longer an exception: {reason}")
                }
                _ => {}
            }
        }
    }
    differences.sort();
    let texts = differences.iter();
    let texts = texts.map(|(number, text)| format!("script {number} of {name}:\n{text}\n"));
    let texts: Vec<_> = texts.collect();
    assert!(
        texts.is_empty(),
        "{} of {} scripts differ\n\n{}",
        texts.len(),
        scripts.len(),
        texts.join("\n")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn chosen_interleavings_have_the_results_of_postgresql() {
    check("cases.txt", CASE_EXCEPTIONS, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn random_interleavings_have_the_results_of_postgresql() {
    check("random.txt", EXCEPTIONS, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn chosen_interleavings_have_the_same_results_in_a_shared_database() {
    check("cases.txt", CASE_EXCEPTIONS, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn random_interleavings_have_the_same_results_in_a_shared_database() {
    check("random.txt", EXCEPTIONS, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn row_and_table_locks_have_the_results_of_postgresql() {
    check("locks.txt", &[], false).await;
}

/// Connects like psql, by `PGHOST`, `PGPORT`, `PGUSER` and `PGDATABASE`.
async fn connect_to_postgres() -> Client {
    let variable = |name| std::env::var(name).ok();
    let user = variable("PGUSER").unwrap_or_else(|| "postgres".to_owned());
    let port = variable("PGPORT").map_or(5432, |port| port.parse().unwrap());
    let mut config = Config::new();
    config
        .host(variable("PGHOST").expect("PGHOST names the server"))
        .port(port)
        .dbname(variable("PGDATABASE").unwrap_or_else(|| user.clone()))
        .user(user);
    let (client, connection) = config.connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    // Small tables are otherwise read in the order of their pages.
    let settings = "set deadlock_timeout = '1ms'; set client_min_messages = 'error';
                    set enable_seqscan = off; set enable_bitmapscan = off; set jit = off";
    client.batch_execute(settings).await.unwrap();
    client
}

/// Generates a script and records its answers. Returns `None` if the speed of the sessions decides
/// its results.
async fn generate(players: &mut Players, seed: u64) -> Option<Script> {
    let mut generator = Generator::new(seed);
    let mut script = Script::default();
    loop {
        let sessions = 0..generator.session_count();
        let idle: Vec<_> = sessions
            .filter(|session| !players.is_pending(*session))
            .collect();
        let next = if script.steps.len() < STEP_COUNT {
            Some(generator.next_statement(&idle))
        } else {
            idle.iter()
                .find_map(|session| generator.last_statement(*session))
        };
        let Some((session, sql)) = next else {
            break;
        };
        let (answers, line) = Step::run(players, session, &sql).await;
        for (session, answer) in &answers {
            generator.on_answer(*session, answer);
        }
        let step = Step {
            session,
            sql,
            answers: line,
        };
        // Several statements that go on at once may meet again.
        if step.resumed_count() > 1 {
            return None;
        }
        script.steps.push(step);
    }
    for query in generator.last_queries() {
        let (_, answers) = Step::run(players, 0, query).await;
        script.steps.push(Step {
            session: 0,
            sql: (*query).to_owned(),
            answers,
        });
    }
    Some(script)
}

/// Creates the tables on a `PostgreSQL` server. Returns a session for their rows, and those of the scripts.
async fn set_up_postgres() -> (Client, Players) {
    let control = connect_to_postgres().await;
    let schema = "drop schema public cascade; create schema public;";
    control.batch_execute(schema).await.unwrap();
    control.batch_execute(TABLES).await.unwrap();
    let mut clients = Vec::new();
    for _ in 0..SESSION_COUNT {
        clients.push(connect_to_postgres().await);
    }
    let observer = Observer::Postgres(connect_to_postgres().await);
    (control, Players::new(clients, observer))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "asks a PostgreSQL server"]
async fn record_chosen_interleavings() {
    let (control, mut players) = set_up_postgres().await;
    for name in ["cases.txt", "locks.txt"] {
        let mut cases = read(name);
        for script in &mut cases {
            control.batch_execute(ROWS).await.unwrap();
            for step in &mut script.steps {
                step.answers = Step::run(&mut players, step.session, &step.sql).await.1;
            }
            players.reset().await;
        }
        std::fs::write(path(name), write_scripts(&cases)).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "asks a PostgreSQL server"]
async fn record_random_interleavings() {
    let (control, mut players) = set_up_postgres().await;

    let (mut scripts, mut seed) = (Vec::new(), 0);
    while scripts.len() < SCRIPT_COUNT {
        seed += 1;
        control.batch_execute(ROWS).await.unwrap();
        let script = generate(&mut players, seed).await;
        players.reset().await;
        let Some(script) = script else {
            continue;
        };
        control.batch_execute(ROWS).await.unwrap();
        let difference = find_difference(&mut players, &script).await;
        players.reset().await;
        if difference.is_none() {
            scripts.push(script);
        }
    }
    std::fs::write(path("random.txt"), write_scripts(&scripts)).unwrap();
}
