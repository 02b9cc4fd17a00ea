//! `pyralog zk timelock …`

use std::path::PathBuf;

use clap::{Args, Subcommand};

use pyralog_sdk::Timeout;

#[derive(Debug, Subcommand)]
pub(crate) enum TimelockCommand {
    /// Encrypt up to 64 KiB with a key that takes sequential work to compute
    #[command(after_help = "\
The work is a number of squarings, which more cores cannot share. --delay picks
the number for this machine; special hardware may be ten times as fast.

Examples:
  pyralog zk timelock seal bid.txt bid.lock --delay 10m
  pyralog zk timelock seal bid.txt bid.lock --squarings 1000000000")]
    #[command(override_usage = "pyralog zk timelock seal <INPUT> <LOCK> <--delay|--squarings>")]
    Seal {
        /// File to encrypt, - for standard input
        input: PathBuf,
        /// Output file
        lock: PathBuf,
        #[command(flatten)]
        work: TimelockWork,
    },
    /// Compute the key of a time lock, and decrypt it
    #[command(after_help = "\
An interrupted command starts again from the beginning.

Examples:
  pyralog zk timelock open bid.lock bid.txt")]
    Open {
        /// Time lock, - for standard input
        lock: PathBuf,
        /// Output file, - for standard output
        file: PathBuf,
    },
}

/// Work that opening takes.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct TimelockWork {
    /// Time that this machine needs to open it, such as 30s, 10m or 24h
    #[arg(long, value_name = "TIME", value_parser = parse_delay)]
    pub(crate) delay: Option<Timeout>,
    /// Number of squarings
    #[arg(long, value_name = "N")]
    pub(crate) squarings: Option<u64>,
}

fn parse_delay(text: &str) -> Result<Timeout, String> {
    let delay = text.parse::<Timeout>().map_err(|error| error.to_string())?;
    if delay.get().is_zero() {
        return Err("expected more than 0".to_owned());
    }
    Ok(delay)
}
