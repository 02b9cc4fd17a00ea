use super::*;
use crate::ast::WriteCommand;

/// Returns the state, position and message of the error of a text.
fn error(text: &str) -> String {
    let error = parse_statements(text).expect_err(text);
    format!(
        "{} {} {error}",
        error.state().code(),
        error.position().unwrap_or(0)
    )
}

/// Returns the lines of a file without comments.
fn cases(file: &str) -> impl Iterator<Item = &str> {
    file.lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn print(query: &Query) -> String {
    let text = query.to_string();
    assert!(*parse_query(&text).expect(&text) == *query, "{text}");
    text
}

#[test]
fn queries_print_as_text_of_the_same_tree() {
    for case in cases(include_str!("../testdata/queries.txt")) {
        let (text, expected) = case.split_once(" ⇒ ").unwrap_or((case, case));
        assert_eq!(
            print(&parse_query(&text.replace('⏎', "\n")).expect(text)),
            expected
        );
    }
}

#[test]
fn errors_have_state_position_and_message() {
    for case in cases(include_str!("../testdata/errors.txt")) {
        let (text, expected) = case.split_once(" ⇒ ").unwrap();
        assert_eq!(error(&text.replace('⏎', "\n")), expected, "{text}");
    }
    let text = format!("select '{}' path, from", "é".repeat(500));
    assert!(error(&text).starts_with("42601 517 "));
}

#[test]
fn nested_operators_keep_their_order() {
    let forms = "? or b;a or ?;? and b;a and ?;not ?;? is null;? is distinct from b;a is distinct from ?;? = b;a < ?;\
        ? like b;a not ilike ?;? between b and c;a between ? and c;a between b and ?;? in (b);? = any (b);? * all (b);\
        ? not in (select);? || b;a || ?;? - b;a - ?;? / b;a / ?;? ^ b;a ^ ?;- ?;+ ?;@ ?;operator(-) ?;operator(*) ?;\
        ? at time zone b;a at time zone ?;? collate c;?::int;?[1];?.f;position(? in ?);? is nfc normalized;\
        (?, b) overlaps (c, d);substring(? from ?)";
    for outer in forms.split(';') {
        for inner in forms.split(';') {
            for leaf in ["(x)", "(-1)", "(@ x)"] {
                let text = outer.replace('?', &format!("({})", inner.replace('?', leaf)));
                print(&parse_query(&format!("select {text}")).expect(&text));
            }
        }
    }
}

#[test]
fn stored_texts_have_no_further_clauses() {
    for text in [
        "",
        "1, 2",
        "1 a",
        "distinct 1",
        "1 from t",
        "1 limit 1",
        "1; select 1",
        "1 into t",
    ] {
        assert!(parse_expression(text).is_err(), "{text}");
    }
    assert_eq!(parse_expression("a + 1").unwrap().start().get(), 0);
    assert!(parse_type_name("int, int").is_err());
    assert_eq!(
        parse_type_name("char varying(3) array")
            .unwrap()
            .to_string(),
        "varchar(3)[]"
    );
}

#[test]
fn definitions_keep_their_original_text() {
    let table = "create table path (/* é */ a int private to source)";
    let view = "create view v as table t as of version 1";
    let statements = parse_statements(&format!("select json; /**/ {table} ;;{view}")).unwrap();
    let texts: Vec<_> = statements
        .iter()
        .map(|syntax| syntax.text.as_deref())
        .collect();
    assert_eq!(texts, [None, Some(table), Some(view)]);
}

#[test]
fn only_the_command_erase_erases() {
    for (text, expected) in [
        ("erase from only (s.t)", Some(0)),
        ("ERASE\"a\",path FROM erase", Some(2)),
        ("with erase as (select) erase erase from target", Some(1)),
        ("with a as (select) delete from erase erase", None),
    ] {
        let Node::Write(write) = parse_statements(text).unwrap().remove(0).node else {
            panic!("{text}")
        };
        let WriteCommand::Delete(delete) = write.command else {
            panic!("{text}")
        };
        assert_eq!(
            delete.is_erasure.then_some(delete.erased_columns.len()),
            expected
        );
    }
    let others =
        "explain (costs off) erase from t; prepare erase (int) as erase a from t where a = $1;
        alter table t rename private to a; grant select on table private to a; set private to a;
        create table t (a bool generated always as (erase is distinct from 1) stored);
        create database d with(shared,schema_changes='vote'); create database d with (shared)";
    parse_statements(others).unwrap();
}

#[test]
fn deep_trees_work_or_are_refused() {
    for (start, open, inner, close) in [
        ("select ", "", "a", "+a"),
        ("select ", "", "a", "[1]"),
        ("select ", "not ", "a", ""),
        ("select ", "f() over (order by ", "a", ")"),
        ("select ", "", "", " union select union select"),
        ("select from ", "", "t", " natural join t"),
        ("select group by ", "grouping sets (", "a", ")"),
        ("", "with a as (", "select", ") select"),
    ] {
        let text = |count| [start, &open.repeat(count), inner, &close.repeat(count)].concat();
        print(&parse_query(&text(DEPTH_MAX - 10)).unwrap().clone());
        assert!(error(&text(DEPTH_MAX)).starts_with("54001"));
        assert!(error(&text(20_000)).starts_with("54001"));
    }
    // The grammar walks the key to find the position of the error.
    let text = format!(
        "(select order by 1) order by a{}",
        " isnull".repeat(200_000)
    );
    assert!(error(&text).starts_with("42601"));
    parse_query(&format!(
        "select {} a{}",
        "/**/".repeat(100_000),
        " or a".repeat(20_000)
    ))
    .unwrap();
}

#[test]
fn expensive_texts_are_refused_before_parsing() {
    for text in [
        format!("select {}1", "(table t),".repeat(200_000)),
        format!("select {}{}", "- ".repeat(5_000), "9".repeat(100_000)),
        format!("select {}1", "n'',".repeat(400_000)),
        "select into global temp t union ".repeat(10_000),
    ] {
        assert_eq!(error(&text), "54001 0 statement is too long");
    }
}

#[test]
fn shuffled_extensions_do_not_panic() {
    let words: Vec<_> = "as of version;for system_time as of;as of timestamp;erase;from;as (;);é;'é';,;private to;json;'".split(';').collect();
    for start in ["", "table t ", "create table t (a int "] {
        for number in 0..words.len().pow(4) {
            let parts =
                [0, 1, 2, 3].map(|digit| words[number / words.len().pow(digit) % words.len()]);
            let _ = parse_statements(&(start.to_owned() + &parts.join(" ")));
        }
    }
}

#[test]
fn threads_parse_independently() {
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(errors_have_state_position_and_message);
        }
    });
}
