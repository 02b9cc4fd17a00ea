//! Entry point of `pyralog-node`.

use std::io::Write;
use std::process::ExitCode;

use clap::Parser;
use pyralog_core::exit::Exit;
use pyralog_node::{Args, run};

fn main() -> ExitCode {
    let args = match Args::try_parse() {
        Ok(args) => args,
        Err(error) => {
            // Ignore write errors: there is no other way to report them.
            let _ = error.print();
            let exit = if error.use_stderr() {
                Exit::Usage
            } else {
                Exit::Clean
            };
            return exit.into();
        }
    };
    match run(&args) {
        Ok(()) => Exit::Clean.into(),
        Err(error) => {
            let _ = writeln!(std::io::stderr().lock(), "error: {error}");
            error.exit_code().into()
        }
    }
}
