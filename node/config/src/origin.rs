//! Origin of a value.

use std::fmt;
use std::path::PathBuf;

use pyralog_genesis::Line;

/// Source of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The built-in default.
    Default,
    /// The default of development mode.
    Dev,
    /// The default port, offset for another instance on the same machine.
    Instance,
    /// The default address, with a free port chosen by the system.
    UnusedPorts,
    /// The configuration file.
    File {
        /// Path, as the caller passed it.
        path: PathBuf,
        /// Line of the setting.
        line: Line,
    },
    /// The environment variable with this name.
    Environment(String),
    /// The flag `--set`.
    Set,
}

impl Origin {
    /// Reports whether the operator set this value explicitly, so that nothing may change
    /// it.
    pub const fn is_explicit(&self) -> bool {
        matches!(self, Self::File { .. } | Self::Environment(_) | Self::Set)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::Dev => f.write_str("--dev"),
            Self::Instance => f.write_str("--instance"),
            Self::UnusedPorts => f.write_str("--with-unused-ports"),
            Self::File { path, line } => write!(f, "{} {line}", path.display()),
            Self::Environment(name) => f.write_str(name),
            Self::Set => f.write_str("--set"),
        }
    }
}
