//! `pyralog sql`.

use std::process::Command;

use crate::shell::{Process, Run, Shell, database_args};

/// Returns a shell with the database `db`, which has two accounts, and its server.
fn shell() -> (Shell, Process) {
    let shell = Shell::new();
    let server = shell.start_node("node.log", &database_args("db"));
    let ready = shell.run(&["node", "wait", "--sql"]);
    assert_eq!(ready.code, 0, "{ready:?}\n{}", shell.read("node.log"));
    let setup = "create table accounts (id int primary key, owner text, balance numeric(8,2)); \
                 insert into accounts values (1, 'ada', 10), (2, null, 2.5)";
    let created = shell.run(&["sql", "-c", setup]);
    assert_eq!(created.data(), "CREATE TABLE\nINSERT 0 2\n");
    (shell, server)
}

#[test]
fn rows_are_printed_for_people_and_programs() {
    let (shell, _server) = shell();
    let select = "select * from accounts order by id";
    let run = |options: &[&str]| shell.run(&[&["sql", "-c", select], options].concat());
    let table = run(&[]);
    assert_eq!(
        table.data(),
        " id | owner | balance\n----+-------+---------\n  1 | ada   |   10.00\n  \
         2 | NULL  |    2.50\n(2 rows)\n\n"
    );
    let expanded = run(&["-x"]);
    assert!(
        expanded
            .data()
            .starts_with("-[ RECORD 1 ]----\nid      | 1\nowner   | ada\n"),
        "{expanded:?}"
    );
    let json = "{\"id\":1,\"owner\":\"ada\",\"balance\":10.00}\n\
                {\"id\":2,\"owner\":null,\"balance\":2.50}\n";
    assert_eq!(run(&["--json"]).data(), json);
    assert_eq!(run(&["--output", "json"]).data(), json);
    let csv = "id,owner,balance\n1,ada,10.00\n2,,2.50\n";
    assert_eq!(run(&["--csv"]).data(), csv);
    let explained = shell.run(&["sql", "-c", "explain select * from accounts where id = 1"]);
    assert_eq!(
        explained.data(),
        " QUERY PLAN\n--------------------------------------------\n \
         Index Scan using accounts_pkey on accounts\n   Index Cond: (id = 1)\n(2 rows)\n\n"
    );
}

#[test]
fn error_names_its_line_and_ends_the_script() {
    let (shell, _server) = shell();
    let wrong = shell.run(&["sql", "-c", "select 1;\nselect nope from accounts"]);
    assert_eq!(wrong.code, 1, "{wrong:?}");
    assert_eq!(
        wrong.stderr,
        "ERROR:  column \"nope\" does not exist\nLINE 2: select nope from accounts\n               ^\n"
    );
    let script = "-- comment\ninsert into accounts values (3, 'eve', 0);\n\
                  copy accounts from stdin;\n4\tbob\t1\n5\t\\N\t2\n\\.\n\n\
                  insert into accounts\n  values (1, 'ada', 0);\nselect 1;\n";
    shell.write("a.sql", script);
    let failed = shell.run(&["sql", "-f", "a.sql"]);
    assert_eq!(
        (failed.code, failed.stdout.as_str()),
        (1, "INSERT 0 1\nCOPY 2\n"),
        "{failed:?}"
    );
    assert!(
        failed
            .stderr
            .starts_with("a.sql:8: ERROR:  duplicate key value violates"),
        "{failed:?}"
    );
    assert!(
        failed
            .stderr
            .contains("DETAIL:  Key (id)=(1) already exists."),
        "{failed:?}"
    );
    let count = shell.run_with_input(&["sql", "--csv"], "select count(*) from accounts");
    assert_eq!(count.data(), "count\n5\n");
}

#[test]
fn reader_may_close_the_pipe_early() {
    let (shell, _server) = shell();
    let program = pyralog_testnet::program_path("pyralog");
    let program = program.display();
    let script = format!(
        "PYRALOG_HOME=home {program} sql -c 'select generate_series(1, 200000) as n' | head -n 3"
    );
    let mut command = Command::new("/bin/sh");
    let command = command.args(["-c", &script]).current_dir(shell.path("."));
    let run = Run::execute(command, "");
    assert_eq!(run.data(), "    n\n------\n    1\n");
}

#[test]
fn server_that_cannot_be_reached_is_named_without_its_password() {
    let shell = Shell::new();
    shell
        .run(&["sql", "./data", "-c", "select 1"])
        .assert_error(2, "expected a URL");
    let refused = shell.run(&[
        "sql",
        "--url",
        "postgresql://127.0.0.1:1/x",
        "-c",
        "select 1",
    ]);
    refused.assert_error(69, "cannot connect to postgresql://127.0.0.1:1/x");
    let secret = "postgresql://ada:secret@127.0.0.1:1/x";
    let refused = shell.run(&["sql", secret, "-c", "select 1"]);
    refused.assert_error(69, "cannot connect to postgresql://127.0.0.1:1/x");
}

#[test]
fn backslash_commands_list_and_describe_tables() {
    let (shell, _server) = shell();
    let run = |command: &str| shell.run(&["sql", "--csv", "-c", command]);
    assert_eq!(
        run("\\dt").data(),
        "schema,name,type\npublic,accounts,table\n"
    );
    let described = run("\\d accounts");
    assert!(
        described
            .data()
            .starts_with("column,type,null,default\nid,integer,not null,\"\"\n"),
        "{described:?}"
    );
    let missing = run("\\d nope");
    assert!(
        missing.stderr.contains("relation \"nope\" does not exist"),
        "{missing:?}"
    );
    assert_eq!(run("\\dz").code, 1);
}

#[test]
fn commands_of_pg_dump_are_skipped_outside_of_literals() {
    let (shell, _server) = shell();
    let script = "-- dump\n\\restrict key\nselect 1 as a;\nselect '\n\\restrict b' as b;\n\\unrestrict key\n";
    shell.write("dump.sql", script);
    let run = shell.run(&["sql", "--json", "-f", "dump.sql"]);
    assert_eq!(run.data(), "{\"a\":1}\n{\"b\":\"\\n\\\\restrict b\"}\n");
}

#[test]
fn clock_is_accepted_only_for_a_database() {
    let (shell, server) = shell();
    assert_eq!(shell.run_node("data accept-clock db").code, 73);
    assert_eq!(shell.run_node(&database_args("db")).code, 73);
    drop(server);
    let accepted = shell.run_node("data accept-clock db");
    assert_eq!(
        (accepted.code, accepted.stderr.as_str()),
        (0, "clock accepted\n")
    );
    let missing = shell.run_node("data accept-clock nowhere");
    missing.assert_error(1, "contains no database");
}
