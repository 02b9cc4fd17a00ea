//! Runs the statements of arguments and files.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::path::{Path, PathBuf};

use pyralog_terminal::input::{display_name, is_stdin};
use pyralog_terminal::{Console, ConsoleError, Exit};

use super::Printer;
use super::backslash;
use super::report::{Source, error_text};
use super::splitter::Splitter;
use crate::error::CliError;
use pyralog_client::{Client, CopySource};

/// Maximum length of a statement or `COPY` row, as in the protocol. Too low: large rows fail. Too
/// high: a file without semicolons fills the memory.
const STATEMENT_BYTES_MAX: usize = 64 << 20;
/// Length of the parts in which standard input is copied.
const COPY_BYTES: u64 = 64 * 1024;

/// Runs each text as one transaction, until one fails.
pub(crate) async fn run_commands(
    commands: &[String],
    client: &mut Client,
    printer: &mut Printer<'_>,
    console: &Console,
) -> Result<Exit, CliError> {
    for text in commands {
        let sql = backslash::to_sql(text.trim()).filter(|_| text.trim().starts_with('\\'));
        let source = Source {
            text: sql.as_ref().unwrap_or(text),
            file: None,
            line: 1,
        };
        if !run_source(source, client, printer, &mut copy_stdin, console).await? {
            return Ok(Exit::Runtime);
        }
    }
    Ok(Exit::Ok)
}

/// Runs statements and prints their error. Returns `false` if there was one.
pub(super) async fn run_source(
    source: Source<'_>,
    client: &mut Client,
    printer: &mut Printer<'_>,
    copy: &mut CopySource<'_, CliError>,
    console: &Console,
) -> Result<bool, CliError> {
    let Some(error) = client.run(source.text, printer, copy).await? else {
        return Ok(true);
    };
    printer.reset();
    console.info(error_text(&error, source));
    Ok(false)
}

/// Returns a part of standard input, for `COPY … FROM STDIN`.
fn copy_stdin() -> Result<Vec<u8>, CliError> {
    let mut part = Vec::new();
    let input = io::stdin().lock();
    let read = input.take(COPY_BYTES).read_to_end(&mut part);
    read.map_err(ConsoleError::Stdin)?;
    Ok(part)
}

/// Lines of a file or of standard input.
struct Lines {
    input: Box<dyn BufRead>,
    path: PathBuf,
}

impl Lines {
    fn open(path: &Path) -> Result<Self, CliError> {
        let input: Box<dyn BufRead> = if is_stdin(path) {
            Box::new(io::stdin().lock())
        } else {
            let file = File::open(path).map_err(ConsoleError::io("read", path))?;
            Box::new(BufReader::new(file))
        };
        let path = path.to_owned();
        Ok(Self { input, path })
    }

    /// Returns the next line with its end; an empty one at the end of the file.
    fn next(&mut self) -> Result<Vec<u8>, CliError> {
        let mut line = Vec::new();
        let mut input = (&mut self.input).take(STATEMENT_BYTES_MAX as u64 + 1);
        let read = input.read_until(b'\n', &mut line);
        read.map_err(ConsoleError::io("read", &self.path))?;
        self.check_length(line.len())?;
        Ok(line)
    }

    fn next_text(&mut self) -> Result<String, CliError> {
        let text = String::from_utf8(self.next()?);
        text.map_err(|_| {
            let path = display_name(&self.path).into();
            ConsoleError::NotText { path }.into()
        })
    }

    fn check_length(&self, length: usize) -> Result<(), CliError> {
        if length <= STATEMENT_BYTES_MAX {
            return Ok(());
        }
        let path = display_name(&self.path).into();
        let bytes_max = STATEMENT_BYTES_MAX;
        Err(ConsoleError::TooLarge { path, bytes_max }.into())
    }
}

/// Runs the statements of a file, until one fails. Rows of `COPY … FROM STDIN` follow the statement,
/// as in the output of `pg_dump`.
pub(crate) async fn run_script(
    file: &Path,
    client: &mut Client,
    printer: &mut Printer<'_>,
    console: &Console,
) -> Result<Exit, CliError> {
    let name = display_name(file);
    let mut lines = Lines::open(file)?;
    let mut splitter = Splitter::default();
    loop {
        let line = lines.next_text()?;
        let is_last = line.is_empty();
        // `pg_dump` writes these commands of `psql`.
        let is_restriction = line.starts_with("\\restrict ") || line.starts_with("\\unrestrict ");
        let is_skipped = is_restriction && splitter.is_plain();
        splitter.push(if is_skipped { "\n" } else { &line });
        while let Some(statement) = splitter.next(is_last) {
            let source = Source {
                text: &statement.text,
                file: Some(&name),
                line: statement.line,
            };
            let mut row_count = 0;
            let mut copy = || {
                let row = lines.next()?;
                row_count += usize::from(!row.is_empty());
                let is_end = row.trim_ascii_end() == br"\.";
                Ok(if is_end { Vec::new() } else { row })
            };
            if !run_source(source, client, printer, &mut copy, console).await? {
                return Ok(Exit::Runtime);
            }
            splitter.skip_lines(row_count);
        }
        if is_last {
            return Ok(Exit::Ok);
        }
        lines.check_length(splitter.len())?;
    }
}
