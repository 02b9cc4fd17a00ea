//! Reads payloads from an argument, a file, or standard input (`-`).

use std::path::{Path, PathBuf};

use pyralog_terminal::input::{STDIN, is_stdin, read};
use pyralog_terminal::{Console, ConsoleError};
use zeroize::Zeroizing;

/// Source of a payload: an argument, a file, or standard input, which is the default.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PayloadSource<'a> {
    text: Option<&'a str>,
    file: Option<&'a Path>,
}

impl<'a> PayloadSource<'a> {
    pub(crate) const fn new(text: Option<&'a str>, file: Option<&'a Path>) -> Self {
        Self { text, file }
    }

    fn is_stdin(self) -> bool {
        match (self.text, self.file) {
            (_, Some(file)) => is_stdin(file),
            (Some(text), None) => text == STDIN,
            (None, None) => true,
        }
    }

    /// Fails if both the payload and a password come from standard input.
    pub(crate) fn check_stdin(self, password_file: Option<&PathBuf>) -> Result<(), ConsoleError> {
        let twice = self.is_stdin() && password_file.is_some_and(|path| is_stdin(path));
        if twice {
            Err(ConsoleError::StdinTwice)
        } else {
            Ok(())
        }
    }

    /// Reads the whole payload.
    pub(crate) fn read(
        self,
        console: &Console,
        bytes_max: usize,
    ) -> Result<Zeroizing<Vec<u8>>, ConsoleError> {
        match (self.text, self.file) {
            (_, Some(file)) => read(console, file, bytes_max),
            (Some(text), None) if text != STDIN => Ok(Zeroizing::new(text.as_bytes().to_vec())),
            _ => read(console, Path::new(STDIN), bytes_max),
        }
    }
}
