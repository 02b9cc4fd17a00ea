//! Configuration of a node: layered settings with the origin of each value.
//!
//! In descending precedence, a value comes from `--set section.key=value`, the
//! environment variable `PYRALOG_SECTION__KEY`, `config.toml`, the defaults of the node's
//! mode (such as `--dev`), or the general default. The table of [`Settings`] defines each
//! setting once, with its description, default and bounds; parsing, printing and the
//! commented configuration file are derived from it.
//!
//! Invariants:
//! - the settings of a [`LoadedConfig`] are within their bounds and consistent with each
//!   other, and each has a known origin;
//! - loading reports the errors of all layers at once, including those of overridden
//!   values, which would otherwise surface only when the overriding layer is removed;
//! - no input causes a panic.
//!
//! Failure model: all errors are operator errors. Each is one line with its location, its
//! cause and the correction.
//!
//! This crate reads no files, environment variables or arguments; the caller passes their
//! contents.

mod bounds;
mod document;
mod error;
mod error_kind;
mod file;
mod home;
mod layers;
mod loaded;
mod origin;
mod rules;
mod settings;
mod suggest;
mod table;
mod value;

pub use document::commented_defaults;
pub use error::{ConfigError, ConfigErrors, ERROR_COUNT_MAX};
pub use error_kind::ConfigErrorKind;
pub use file::CONFIG_BYTES_MAX;
pub use home::home_directory;
pub use layers::Layers;
pub use loaded::{Entry, LoadedConfig, PORTS_PER_INSTANCE};
pub use origin::Origin;
pub use settings::{
    ConsensusSettings, ConsoleSettings, DatabaseAuth, DatabaseSettings, FilePath, LedgerSettings,
    LogFormat, LogSettings, LogThreshold, MemberSettings, MempoolSettings, MetricsSettings,
    MirrorSettings, MultisiteSettings, Names, NodeSettings, P2pSettings, Roles, RpcSettings,
    Settings, StoreSettings, TracesSettings,
};
