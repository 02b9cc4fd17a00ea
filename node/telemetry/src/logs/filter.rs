//! Log filter: levels and `target=level` pairs, separated by commas.
//!
//! Stricter than the underlying `EnvFilter`, which treats a misspelled level as the name
//! of a target and then shows only that target.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// Maximum length of a filter. Too low: a filter that names each crate of a node does not
/// fit. Too high: a long filter slows down every event.
pub const FILTER_BYTES_MAX: usize = 4_096;

/// Maximum length of the quoted part in an error. Too low: the part cannot be identified.
/// Too high: it fills the screen.
const SHOWN_CHARS_MAX: usize = 64;

/// Libraries that log each vote at `info`, repeat what the node logs itself, let peers fill
/// the log, or warn that a first node has no peers yet. Name them in the filter to see their events.
const VERBOSE_LIBRARY_LEVELS: &str = "arc_malachitebft=warn,libp2p=warn,libp2p_identify=error,libp2p_kad=error,\
     libp2p_autonat=error,libp2p_relay=error,libp2p_dcutr=error,libp2p_mdns=error";

/// Error when parsing a log filter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    /// The filter is empty.
    #[error("the log filter is empty; give a level, such as info")]
    Empty,
    /// The filter exceeds the maximum length.
    #[error("the log filter has {bytes} bytes, at most {FILTER_BYTES_MAX}; name fewer targets")]
    TooLong {
        /// Length in bytes.
        bytes: usize,
    },
    /// A part is neither a level nor a target with a level.
    #[error(
        "the log filter has a part {part:?} that is neither a level (off, error, warn, info, \
         debug, trace) nor target=level; correct it"
    )]
    InvalidDirective {
        /// The part, truncated.
        part: String,
    },
}

/// Parses a filter such as `info,pyralog_store=debug`. Verbose libraries log only
/// warnings unless the filter names them.
pub(super) fn parse(text: &str) -> Result<EnvFilter, FilterError> {
    let bytes = text.len();
    if bytes > FILTER_BYTES_MAX {
        return Err(FilterError::TooLong { bytes });
    }
    // Trim parts here: with spaces around a part, `EnvFilter` miscounts its bytes and
    // panics if it then splits a multi-byte character.
    let parts: Vec<&str> = text.split(',').map(str::trim).collect();
    let parts: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    if parts.is_empty() {
        return Err(FilterError::Empty);
    }
    // With regular expressions, the filter could make each event arbitrarily expensive.
    let builder = EnvFilter::builder().with_regex(false);
    let bad_part = |part: &str| FilterError::InvalidDirective {
        part: part.chars().take(SHOWN_CHARS_MAX).collect(),
    };
    for part in &parts {
        if !has_level(part) || builder.parse(part).is_err() {
            return Err(bad_part(part));
        }
    }
    let level = |part: &&str| part.parse::<LevelFilter>();
    let is_verbose = |part: &&str| level(part).is_ok_and(|level| level > LevelFilter::WARN);
    let quieted = parts
        .iter()
        .any(is_verbose)
        .then_some(VERBOSE_LIBRARY_LEVELS);
    // These come first, so that the same target in the filter overrides them.
    let all: Vec<&str> = quieted.into_iter().chain(parts).collect();
    let filter = all.join(",");
    builder.parse(&filter).map_err(|_| bad_part(&filter))
}

/// Reports whether a part is more than the bare name of a target. A span in brackets
/// needs no level, because nobody writes one by accident.
fn has_level(part: &str) -> bool {
    match part.rsplit_once('=') {
        Some((_, level)) => !level.is_empty(),
        None => part.contains('[') || part.parse::<LevelFilter>().is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invalid_directive(filter: &str) -> String {
        match parse(filter) {
            Err(FilterError::InvalidDirective { part }) => part,
            other => panic!("{filter:?} is {other:?}"),
        }
    }

    #[test]
    fn levels_targets_and_spans_are_valid() {
        for filter in [
            "info",
            "OFF",
            "warn,pyralog_store=debug",
            " info , hyper=warn ,",
            "info,pyralog_chain[execute]=trace",
            "[execute{height=7}]",
        ] {
            assert!(parse(filter).is_ok(), "{filter}");
        }
    }

    #[test]
    fn error_quotes_the_invalid_part() {
        for (filter, part) in [
            ("inf0", "inf0"),
            ("info,hyper=wran,off", "hyper=wran"),
            ("info,pyralog_store", "pyralog_store"),
            ("info,hyper=", "hyper="),
            ("info,=debug", "=debug"),
            ("info,a[b", "a[b"),
            ("info, é=dbug", "é=dbug"),
            ("info,\u{1b}[2J=info", "\u{1b}[2J=info"),
        ] {
            assert_eq!(invalid_directive(filter), part);
        }
        let message = parse("info,\u{1b}c=info").unwrap_err().to_string();
        assert!(!message.contains('\u{1b}'), "{message}");
        assert_eq!(invalid_directive(&"x".repeat(100)).len(), SHOWN_CHARS_MAX);
    }

    #[test]
    fn empty_or_too_long_filter_is_rejected() {
        for filter in ["", " ", ",", " , "] {
            assert_eq!(parse(filter).unwrap_err(), FilterError::Empty);
        }
        let longest = format!("{}=info", "a".repeat(FILTER_BYTES_MAX - 5));
        assert!(parse(&longest).is_ok());
        let bytes = FILTER_BYTES_MAX + 1;
        let error = parse(&format!("a{longest}")).unwrap_err();
        assert_eq!(error, FilterError::TooLong { bytes });
    }
}
