//! Arguments of `pyralog top` and `pyralog doctor`.

#[derive(Debug, clap::Args)]
pub(crate) struct ShowTop {
    /// Print one screen and exit
    #[arg(long)]
    pub(crate) once: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RunDoctor {
    /// Check the directory HOME/NAME [default: that of the node that started last]
    #[arg(long, value_name = "NAME")]
    pub(crate) chain: Option<String>,
}
