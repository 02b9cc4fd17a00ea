//! Interactive shell.

use std::env;
use std::io::{self, BufRead as _};
use std::path::PathBuf;

use pyralog_terminal::{Console, ConsoleError};
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, Editor};

use super::Printer;
use super::backslash;
use super::completion::{NAMES_QUERY, SqlHelper};
use super::printer::Form;
use super::report::Source;
use super::script::run_source;
use super::splitter::Splitter;
use crate::describe::sanitize;
use crate::error::CliError;
use pyralog_client::{Client, Column, Results, Row, ServerMessage, Status};

/// Maximum number of inputs in the history.
const HISTORY_COUNT_MAX: usize = 1_000;

const HELP: &str = "\
Type SQL statements; each ends with a semicolon. Tab completes names.
";
const HELP_END: &str = "\
\\x         toggle expanded output: each column on a line of its own
\\q         quit, like Ctrl-D

Ctrl-C clears the input, or cancels the running statement.";

/// Names of relations and columns, as results.
#[derive(Default)]
struct NameList(Vec<(String, String)>);

impl Results<CliError> for NameList {
    fn begin(&mut self, _: Vec<Column>) -> Result<(), CliError> {
        Ok(())
    }

    fn add(&mut self, row: Row) -> Result<(), CliError> {
        // Other names could control the terminal.
        let is_plain = |name: &String| sanitize(name) == *name;
        if let Ok([Some(relation), Some(column)]) = <[_; 2]>::try_from(row)
            && is_plain(&relation)
            && is_plain(&column)
        {
            self.0.push((relation, column));
        }
        Ok(())
    }

    fn complete(&mut self, _: &str) -> Result<(), CliError> {
        Ok(())
    }

    fn copy(&mut self, _: &[u8]) -> Result<(), CliError> {
        Ok(())
    }

    fn notice(&mut self, _: &ServerMessage) {}
}

/// Returns the file with the inputs of earlier sessions, in the user's directory for state.
fn history_file() -> Option<PathBuf> {
    let absolute = |name| {
        let path = env::var_os(name).map(PathBuf::from);
        path.filter(|path| path.is_absolute())
    };
    let state = absolute("XDG_STATE_HOME");
    let state = state.or_else(|| Some(absolute("HOME")?.join(".local/state")))?;
    let directory = state.join("pyralog");
    std::fs::create_dir_all(&directory).ok()?;
    Some(directory.join("sql_history"))
}

fn terminal_error(error: ReadlineError) -> CliError {
    let error = match error {
        ReadlineError::Io(error) => error,
        error => io::Error::other(error),
    };
    ConsoleError::Stdin(error).into()
}

/// Returns lines of the terminal, for `COPY … FROM STDIN`.
fn copy_line() -> Result<Vec<u8>, CliError> {
    let mut line = Vec::new();
    let read = io::stdin().lock().read_until(b'\n', &mut line);
    read.map_err(ConsoleError::Stdin)?;
    let is_end = line.trim_ascii_end() == br"\.";
    Ok(if is_end { Vec::new() } else { line })
}

/// Reads statements from the terminal and runs them, until the user leaves.
pub(crate) async fn run_terminal(
    client: &mut Client,
    printer: &mut Printer<'_>,
    console: &Console,
) -> Result<(), CliError> {
    let config = Config::builder().completion_type(CompletionType::List);
    let config = config.max_history_size(HISTORY_COUNT_MAX);
    let config = config.map_err(terminal_error)?.build();
    let editor = Editor::<SqlHelper, FileHistory>::with_config(config);
    let mut editor = editor.map_err(terminal_error)?;
    editor.set_helper(Some(SqlHelper::default()));
    let history = history_file();
    if let Some(file) = &history {
        // There is none at the first start.
        let _ = editor.load_history(file);
    }
    console.info("End each statement with a semicolon. Type \\? for help.");
    let mut has_names = false;
    loop {
        if !has_names && client.status() == Status::Idle {
            let mut names = NameList::default();
            // A server without a system catalogue completes only keywords.
            client.run(NAMES_QUERY, &mut names, &mut copy_line).await?;
            if let Some(helper) = editor.helper_mut() {
                helper.names = names.0;
            }
            has_names = true;
        }
        let mark = match client.status() {
            Status::Idle => "=>",
            Status::InBlock => "=*>",
            Status::Failed => "=!>",
        };
        let input = match editor.readline(&format!("pyralog{mark} ")) {
            Ok(input) => input,
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => return Ok(()),
            Err(error) => return Err(terminal_error(error)),
        };
        let word = input.trim();
        if word.is_empty() {
            continue;
        }
        // The file keeps no passwords.
        let is_kept = !word.to_ascii_lowercase().contains("password");
        let added = is_kept && editor.add_history_entry(word).map_err(terminal_error)?;
        if let Some(file) = history.as_ref().filter(|_| added)
            && let Err(error) = editor.append_history(file)
        {
            console.warn(format_args!("cannot write {}: {error}", file.display()));
        }
        match word {
            "\\q" | "exit" | "quit" => return Ok(()),
            "\\?" | "help" => {
                console.info(format_args!("{HELP}\n{}\n{HELP_END}", backslash::HELP));
            }
            "\\x" => {
                let is_expanded = printer.form == Form::Expanded;
                printer.form = if is_expanded {
                    Form::Table
                } else {
                    Form::Expanded
                };
            }
            _ if word.starts_with('\\') => match backslash::to_sql(word) {
                Some(sql) => run_input(&sql, client, printer, console).await?,
                None => console.info(format_args!("unknown command {word}; type \\? for help")),
            },
            _ => {
                run_input(&input, client, printer, console).await?;
                // The statements may have changed tables.
                has_names = false;
            }
        }
    }
}

/// Runs the statements of an input, until one fails. Ctrl-C cancels the running one.
async fn run_input(
    input: &str,
    client: &mut Client,
    printer: &mut Printer<'_>,
    console: &Console,
) -> Result<(), CliError> {
    let mut splitter = Splitter::default();
    splitter.push(input);
    while let Some(statement) = splitter.next(true) {
        let source = Source {
            text: &statement.text,
            file: None,
            line: 1,
        };
        let key = client.cancel_key();
        let mut copy_input = copy_line;
        let run = run_source(source, client, printer, &mut copy_input, console);
        let mut run = std::pin::pin!(run);
        let is_done = loop {
            tokio::select! {
                biased;
                done = &mut run => break done?,
                _ = tokio::signal::ctrl_c() => {
                    if let Err(error) = key.cancel().await {
                        console.warn(format_args!("cannot cancel the statement: {error}"));
                    }
                }
            }
        };
        if !is_done {
            break;
        }
    }
    Ok(())
}
