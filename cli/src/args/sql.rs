//! `pyralog sql`

use std::path::PathBuf;

use clap::Args;

use pyralog_client::ServerUrl;

#[derive(Debug, Args)]
pub(crate) struct RunSql {
    #[arg(
        value_name = "URL",
        help = "Server to connect to [default: PGHOST and PGPORT, else the node that started \
                last, else postgresql://127.0.0.1:25432/pyralog]"
    )]
    pub(crate) server: Option<ServerUrl>,
    /// The same, as in other commands
    #[arg(long, value_name = "URL", conflicts_with = "server")]
    pub(crate) url: Option<ServerUrl>,
    /// File with the password in its first line [default: prompt if the server needs one]
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Run statements in one transaction, then exit; may be repeated
    #[arg(short, long, value_name = "SQL")]
    pub(crate) command: Vec<String>,
    /// Run the statements of a file, then exit; - for standard input
    #[arg(short, long, value_name = "FILE", conflicts_with = "command")]
    pub(crate) file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) form: ResultForm,
}

/// Form of the rows.
#[derive(Clone, Copy, Debug, Args)]
#[group(multiple = false)]
pub(crate) struct ResultForm {
    /// Print a JSON object for each row, like --output json
    #[arg(long)]
    pub(crate) json: bool,
    /// Print rows as CSV
    #[arg(long)]
    pub(crate) csv: bool,
    /// Print each column on a line of its own
    #[arg(short = 'x', long)]
    pub(crate) expanded: bool,
}
