//! Logs of nodes.

use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom};
use std::path::PathBuf;

use super::error::NetError;
use super::{Net, NodeName};

/// Number of log lines in an error message.
const TAIL_LINES: usize = 20;
/// Maximum number of bytes that are read to find these lines.
const TAIL_BYTES: u64 = 16 * 1024;
/// Maximum number of bytes that are read at once.
const CHUNK_BYTES: u64 = 64 * 1024;

impl Net {
    /// Opens the log of a node, from its start.
    pub fn log(&self, node: &str) -> Result<LogReader, NetError> {
        let node = self.record.nodes[self.find(node)?].name;
        let path = self.directory.log(node);
        let file = File::open(&path).map_err(NetError::io("read", &path))?;
        Ok(LogReader { path, file })
    }

    /// Returns the last lines of the log of a node.
    pub fn tail(&self, node: NodeName) -> String {
        let read = || {
            let mut file = File::open(self.directory.log(node))?;
            let bytes = file.seek(SeekFrom::End(0))?;
            file.seek(SeekFrom::Start(bytes.saturating_sub(TAIL_BYTES)))?;
            let mut tail = Vec::new();
            file.take(TAIL_BYTES).read_to_end(&mut tail)?;
            Ok(tail)
        };
        match read() {
            Ok(bytes) => last_lines(&String::from_utf8_lossy(&bytes)),
            Err(error) if std::io::Error::kind(&error) == ErrorKind::NotFound => String::new(),
            Err(error) => format!("(cannot read its log: {error})"),
        }
    }
}

fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let from = lines.len().saturating_sub(TAIL_LINES);
    let lines = lines[from..].iter().map(|line| format!("  {line}"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Reader of a log that grows.
#[derive(Debug)]
pub struct LogReader {
    path: PathBuf,
    file: File,
}

impl LogReader {
    /// Returns the next bytes; empty at the current end.
    pub fn read_next(&mut self) -> Result<Vec<u8>, NetError> {
        let mut piece = Vec::new();
        let mut limited = Read::by_ref(&mut self.file).take(CHUNK_BYTES);
        let read = limited.read_to_end(&mut piece);
        read.map_err(NetError::io("read", &self.path))?;
        Ok(piece)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn log_is_read_to_its_end_and_further() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let mut log = File::create(&path).unwrap();
        let written = vec![b'x'; 2 * 64 * 1024 + 1];
        log.write_all(&written).unwrap();
        let file = File::open(&path).unwrap();
        let mut follower = LogReader { path, file };
        let mut read = Vec::new();
        loop {
            let piece = follower.read_next().unwrap();
            if piece.is_empty() {
                break;
            }
            read.extend(piece);
        }
        assert_eq!(read, written);
        log.write_all(b"more").unwrap();
        assert_eq!(follower.read_next().unwrap(), b"more");
        assert_eq!(follower.read_next().unwrap(), b"");
    }

    #[test]
    fn error_shows_the_last_lines() {
        let lines: Vec<String> = (0..30).map(|line| format!("line {line}")).collect();
        let text = lines.join("\n");
        let last = last_lines(&text);
        assert!(last.starts_with("  line 10\n"), "{last}");
        assert!(last.ends_with("\n  line 29"), "{last}");
        assert_eq!(last_lines(""), "");
    }
}
