//! Crashes of both servers while clients write.

use std::time::{Duration, Instant};

use pyralog_kit::scaled;

use crate::servers::{PASSWORD, Postgres, Pyralog, postgres_program};
use crate::{Running, assert_equal, catch_up, connect, mirror};

const QUERIES: &[&str] = &[
    "SELECT * FROM pgbench_accounts ORDER BY aid",
    "SELECT * FROM pgbench_branches ORDER BY bid",
    "SELECT * FROM pgbench_tellers ORDER BY tid",
    "SELECT * FROM pgbench_history ORDER BY tid, bid, aid, delta, mtime",
];

#[tokio::test]
#[ignore = "starts PostgreSQL and pyralog, and takes a minute"]
async fn copies_equal_their_source_after_crashes() {
    let (mut postgres, mut pyralog) = (Postgres::start().await, Pyralog::start().await);
    let port = postgres.port().to_string();
    let pgbench = |arguments: &[&str]| {
        let mut command = postgres_program("pgbench");
        command.args(["-h", "127.0.0.1", "-U", "postgres", "-p", &port]);
        command.env("PGPASSWORD", PASSWORD);
        command.args(arguments).arg("postgres");
        command
    };
    assert!(pgbench(&["-i", "-q"]).status().unwrap().success());
    let source = connect(postgres.config()).await;
    let markers = "CREATE TABLE markers (id serial PRIMARY KEY)";
    source.batch_execute(markers).await.unwrap();
    let tables = [
        "markers",
        "pgbench_accounts",
        "pgbench_branches",
        "pgbench_history",
        "pgbench_tellers",
    ];
    let mirror = mirror(&postgres, &pyralog, &tables).allow_tables_without_key();

    // The target crashes while the mirror copies.
    let mut running = Running::start(&mirror);
    let target = connect(pyralog.config()).await;
    let phase = "SELECT FROM pyralog_mirror.positions WHERE phase = 'copying'";
    while !matches!(target.query_opt(phase, &[]).await, Ok(Some(_))) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    pyralog.crash().await;
    let target = connect(pyralog.config()).await;
    assert!(target.query_opt(phase, &[]).await.unwrap().is_some());
    catch_up(&source, &target, &running).await;

    // Clients write while each program stops.
    let end = Instant::now() + Duration::from_mins(scaled(0, 1));
    let programs = ["target", "source", "mirror"];
    for (round, stopped) in programs.into_iter().cycle().enumerate() {
        if round >= programs.len() && Instant::now() > end {
            break;
        }
        let mut clients = pgbench(&["-n", "-c", "4", "-T", "6"]).spawn().unwrap();
        tokio::time::sleep(Duration::from_secs(3)).await;
        println!("stop the {stopped}");
        match stopped {
            "target" => pyralog.crash().await,
            "source" => postgres.crash().await,
            _ => {
                running.task.abort();
                running = Running::start(&mirror);
            }
        }
        // Fails if the source has crashed.
        let _ = clients.wait().unwrap();
        let source = connect(postgres.config()).await;
        let target = connect(pyralog.config()).await;
        catch_up(&source, &target, &running).await;
        assert_equal(&source, &target, QUERIES).await;
    }

    postgres.stop().await;
    postgres.restart().await;
    let source = connect(postgres.config()).await;
    let target = connect(pyralog.config()).await;
    catch_up(&source, &target, &running).await;
    running.stop().await;
    pyralog.verify();
}
