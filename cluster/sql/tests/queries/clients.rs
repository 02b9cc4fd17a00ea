//! Statements that real clients send, compared with a PostgreSQL server.
//!
//! The folder `CLIENT_STATEMENTS` has a `schema.sql` and recordings `*.txt`. There, a statement
//! begins with `[Q] ` or `[X] ` at the start of a line, and may end with
//! `   -- parameters: $1 = 'a', $2 = NULL`. The server also provides `pg_catalog`,
//! `information_schema` and the tables, so this test is about the engine only:
//!
//! ```text
//! CLIENT_STATEMENTS=… make t P=sql T=queries F=client_statements FLAGS=--run-ignored=only
//! ```

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use pyralog_fixtures::postgres::{Rows, Server};
use pyralog_fixtures::query_database::QueryDatabase;
use pyralog_sql::catalog::{Name, ObjectId, SystemRows};
use pyralog_sql::query::{self, Limits, ResultColumn};
use pyralog_sql::{Environment, SqlType, SystemCatalog, SystemRelation, VirtualRelation};
use pyralog_types::{Datum, SqlError, SqlState};
use serde_json::{Value, json};

use crate::recorded::is_same;

/// Type and text of a result, or an SQLSTATE.
type CallResult = Result<(SqlType, Option<String>), String>;

/// System catalogue of a server. It has all relations, also those of users.
struct ServerCatalog {
    server: Mutex<Server>,
    relations: Mutex<BTreeMap<String, Option<Arc<VirtualRelation>>>>,
    calls: Mutex<BTreeMap<String, CallResult>>,
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Selects a column such that the engine can parse it.
fn selected(name: &str, type_name: &str) -> String {
    // Functions of the engine expect the text of expressions, not their trees.
    let owner = match name {
        "adbin" => "adrelid",
        "conbin" => "conrelid",
        "indexprs" | "indpred" => "indrelid",
        _ => "",
    };
    match type_name {
        "pg_node_tree" if !owner.is_empty() => format!("pg_get_expr({name}, {owner})"),
        reference if reference.starts_with("reg") => format!("\"{name}\"::oid"),
        _ => format!("\"{name}\"::text"),
    }
}

impl ServerCatalog {
    fn load(&self, schema: &str, name: &str) -> Option<Arc<VirtualRelation>> {
        let mut server = self.server.lock().unwrap();
        let columns = server.rows(&format!(
            "select a.attrelid, a.attname, t.typname, n.nspname from pg_attribute a
             join pg_type d on d.oid = a.atttypid
             join pg_type t on t.oid = case d.typtype when 'd' then d.typbasetype else d.oid end
             join pg_class c on c.oid = a.attrelid
             join pg_namespace n on n.oid = c.relnamespace
             where c.relname = {} and n.nspname in ({}, {}) and a.attnum > 0
             and not a.attisdropped and c.relkind in ('r', 'v', 'S') order by a.attnum",
            literal(name),
            literal(schema),
            // An unqualified name can also be that of a user's table.
            if schema == "pg_catalog" {
                "'public'"
            } else {
                "''"
            },
        ));
        let columns = columns.unwrap();
        let first = columns.first()?;
        let id = ObjectId::new(first[0].as_ref().unwrap().parse().unwrap());
        let schema = first[3].clone().unwrap();
        let types = columns.iter().map(|row| {
            let found = SqlType::from_type_name(row[2].as_ref().unwrap());
            found.unwrap_or(SqlType::Text)
        });
        let types: Vec<_> = types.collect();
        let names = columns.iter().map(|row| row[1].as_ref().unwrap());
        let selection = columns
            .iter()
            .map(|row| selected(row[1].as_ref().unwrap(), row[2].as_ref().unwrap()));
        let query = format!(
            "select {} from {schema}.\"{name}\"",
            selection.collect::<Vec<_>>().join(", ")
        );
        let rows: Rows = server.rows(&query).unwrap();
        let columns = names.map(|name| Name::new(name).unwrap());
        let columns = columns.zip(types.iter().cloned()).collect();
        let parsed = OnceLock::new();
        let parse_rows = move |environment: &Environment<'_>| {
            let parse_row = |row: &Vec<Option<String>>| -> Vec<Datum> {
                let fields = row.iter().zip(&types).map(|(field, sql_type)| {
                    let datum = field.as_ref().map(|text| sql_type.parse(text, environment));
                    datum.transpose().unwrap().unwrap_or(Datum::Null)
                });
                fields.collect()
            };
            let rows = parsed.get_or_init(|| {
                let rows = rows.iter().map(parse_row).collect();
                Arc::new(SystemRows::new(id, rows))
            });
            Ok(vec![Arc::clone(rows)])
        };
        Some(Arc::new(VirtualRelation {
            id,
            name: Name::new(name).unwrap(),
            columns,
            rows: Box::new(parse_rows),
        }))
    }
}

impl SystemCatalog for ServerCatalog {
    fn relation(&self, schema: &str, name: &str) -> Option<SystemRelation> {
        let key = format!("{schema}.{name}");
        if let Some(known) = self.relations.lock().unwrap().get(&key) {
            return known.clone().map(SystemRelation::Rows);
        }
        let relation = self.load(schema, name);
        self.relations.lock().unwrap().insert(key, relation.clone());
        relation.map(SystemRelation::Rows)
    }

    fn call(
        &self,
        function: &str,
        arguments: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<Datum, SqlError> {
        if function == "pg_get_expr" {
            return Ok(arguments[0].clone());
        }
        let arguments = arguments.iter().map(|argument| match argument {
            Datum::Null => "null".to_owned(),
            Datum::Int8(_) if !function.contains("advisory") => format!("{argument}::oid"),
            Datum::Int8(_) | Datum::Int4(_) => argument.to_string(),
            _ => literal(&argument.to_string()),
        });
        let call = format!("{function}({})", arguments.collect::<Vec<_>>().join(", "));
        let known = self.calls.lock().unwrap().get(&call).cloned();
        let found = known.unwrap_or_else(|| {
            let query = format!(
                "select (select typname from pg_type where oid = pg_typeof(x)), x
                 from (select {call} x) s"
            );
            let mut server = self.server.lock().unwrap();
            let found = server.rows(&query).map(|mut rows| {
                if rows.is_empty() {
                    return (SqlType::Text, None);
                }
                let value = rows[0].pop().unwrap();
                let type_name = rows[0][0].clone().unwrap();
                if type_name.starts_with("reg") {
                    let id = server.rows(&format!("select ({call})::oid")).unwrap();
                    return (SqlType::Oid, id[0][0].clone());
                }
                let sql_type = SqlType::from_type_name(&type_name);
                (sql_type.unwrap_or(SqlType::Text), value)
            });
            drop(server);
            self.calls.lock().unwrap().insert(call, found.clone());
            found
        });
        match found {
            Ok((sql_type, Some(text))) => sql_type.parse(&text, environment),
            Ok((_, None)) => Ok(Datum::Null),
            Err(state) => Err(SqlError::new(
                SqlState::INVALID_PARAMETER,
                format!("{function} fails with {state}"),
            )),
        }
    }
}

/// Recorded statement with its parameters.
struct Recorded {
    text: String,
    parameters: Vec<Option<String>>,
}

/// Parses `$1 = 'a', $2 = NULL`.
fn parse_parameters(text: &str) -> Vec<Option<String>> {
    let mut parameters = Vec::new();
    let mut rest = text;
    while let Some((_, value)) = rest.split_once(" = ") {
        let Some(quoted) = value.strip_prefix('\'') else {
            parameters.push(None);
            rest = value;
            continue;
        };
        let mut value = String::new();
        let mut characters = quoted.char_indices().peekable();
        let mut end = quoted.len();
        while let Some((index, next)) = characters.next() {
            if next == '\'' && characters.next_if(|(_, next)| *next == '\'').is_none() {
                end = index + 1;
                break;
            }
            value.push(next);
        }
        parameters.push(Some(value));
        rest = &quoted[end..];
    }
    parameters
}

fn read_recording(path: &Path) -> Vec<Recorded> {
    let content = std::fs::read_to_string(path).unwrap();
    let mut statements: Vec<String> = Vec::new();
    for line in content.lines() {
        if line.starts_with("[Q] ") || line.starts_with("[X] ") {
            statements.push(line[4..].to_owned());
        } else if line.starts_with("!! ") {
            statements.push(String::new());
        } else if let Some(last) = statements.last_mut() {
            last.extend(["\n", line]);
        }
    }
    let recorded = statements.iter().map(|statement| {
        let (text, parameters) = match statement.rsplit_once("   -- parameters: ") {
            Some((text, parameters)) => (text, parse_parameters(parameters)),
            None => (&**statement, Vec::new()),
        };
        Recorded {
            text: text.trim().trim_end_matches(';').to_owned(),
            parameters,
        }
    });
    recorded
        .filter(|statement| !statement.text.is_empty())
        .collect()
}

fn is_query(text: &str) -> bool {
    let word = text.trim_start_matches(|next: char| !next.is_ascii_alphabetic());
    let word = word.split(|next: char| !next.is_ascii_alphabetic()).next();
    !text.contains("; ")
        && ["select", "with", "values"].contains(&word.unwrap_or_default().to_lowercase().as_str())
}

/// Changes data or definitions.
fn is_change(text: &str) -> bool {
    let word = text.split_whitespace().next().unwrap_or_default();
    ["create", "alter", "insert", "update", "comment"].contains(&word.to_lowercase().as_str())
        && !text.to_lowercase().contains("database")
}

fn own_answer(recorded: &Recorded, environment: &Environment<'_>) -> Result<Value, SqlError> {
    let prepared = query::prepare(&recorded.text, &[], environment)?;
    let parameters = prepared.parameters().iter().zip(&recorded.parameters);
    let parameters = parameters.map(|(sql_type, text)| match text {
        Some(text) => sql_type.parse(text, environment),
        None => Ok(Datum::Null),
    });
    let parameters = parameters.collect::<Result<Vec<_>, _>>()?;
    let rows = prepared.run(parameters, Limits::default(), environment)?;
    let columns = prepared.columns();
    let rows = rows.iter().map(|row| {
        let texts = row.iter().zip(columns).map(|(datum, column)| {
            let text = (!datum.is_null()).then(|| column.text(datum, environment));
            text.transpose()
        });
        texts.collect::<Result<Vec<_>, _>>()
    });
    let types: Vec<_> = columns.iter().map(ResultColumn::type_name).collect();
    Ok(json!([types, rows.collect::<Result<Vec<_>, _>>()?]))
}

fn letters(answer: &Value) -> Vec<char> {
    let mut letters: Vec<_> = answer.to_string().chars().collect();
    letters.sort_unstable();
    letters
}

/// Removes lengths and precisions from the types of an answer: virtual relations have none.
fn without_modifiers(mut answer: Value) -> Value {
    for sql_type in answer
        .get_mut(0)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        let text = sql_type.as_str().unwrap();
        let (start, end) = (text.find('('), text.find(')'));
        if let Some((start, end)) = start.zip(end) {
            *sql_type = json!(format!("{}{}", &text[..start], &text[end + 1..]));
        }
    }
    answer
}

/// Returns PostgreSQL's answer. It finds the types of the parameters, too.
fn expected_answer(recorded: &Recorded, server: &mut Server) -> Value {
    if recorded.parameters.is_empty() {
        // Changes of settings end with the savepoint.
        server.send("savepoint recorded;");
        let answer = server.answer(&recorded.text);
        server.send("rollback to recorded;");
        return answer;
    }
    server.send(&format!("prepare recorded as {}\n;", recorded.text));
    if let Err(state) = server.outcome() {
        return json!(state);
    }
    let values = recorded.parameters.iter().map(|value| match value {
        Some(value) => literal(value),
        None => "null".to_owned(),
    });
    let values = values.collect::<Vec<_>>().join(", ");
    let answer = server.answer(&format!("execute recorded({values})"));
    server.send("deallocate recorded;");
    answer
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the recordings are elsewhere")]
#[ignore = "asks a PostgreSQL server, and needs recordings"]
fn client_statements() {
    let folder = std::env::var("CLIENT_STATEMENTS").unwrap();
    let schema = std::fs::read_to_string(Path::new(&folder).join("schema.sql")).unwrap();
    let mut counts = BTreeMap::new();
    let mut differences = Vec::new();
    let mut files: Vec<_> = std::fs::read_dir(&folder)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    files.sort();
    for path in files {
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        let recording = read_recording(&path);
        let mut server = Server::new(&schema);
        for change in recording
            .iter()
            .filter(|recorded| is_change(&recorded.text))
        {
            server.send(&format!("{};", change.text));
        }
        let database = QueryDatabase::new();
        let system = ServerCatalog {
            server: Mutex::new(server),
            relations: Mutex::default(),
            calls: Mutex::default(),
        };
        let environment = Environment {
            system: &system,
            ..database.environment()
        };
        let (same, all) = counts.entry(name.clone()).or_insert((0, 0));
        for recorded in recording.iter().filter(|recorded| is_query(&recorded.text)) {
            *all += 1;
            let expected = expected_answer(recorded, &mut system.server.lock().unwrap());
            let expected = without_modifiers(expected);
            let found = own_answer(recorded, &environment);
            let (found, message) = match found {
                Ok(found) => (found, String::new()),
                Err(error) => (json!(error.state().code()), error.to_string()),
            };
            // The order within `array_agg` is open.
            let is_open = recorded.text.contains("array_agg(");
            if is_same(&recorded.text, &found, &expected)
                || is_open && letters(&found) == letters(&expected)
            {
                *same += 1;
            } else {
                differences.push(format!(
                    "{name}: {}\n  expected {expected:.600}\n  found    {found:.600} {message}",
                    recorded.text
                ));
            }
        }
    }
    println!("{counts:#?}");
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
