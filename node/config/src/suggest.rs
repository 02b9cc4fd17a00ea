//! Suggestions for misspelled settings.

use pyralog_genesis::toml_text::{PREFIX_BYTES_MIN, normalize_key};
use pyralog_primitives::text::nearest_word;

use crate::table::{SECTIONS, Setting, all_settings, find_setting};

/// Returns the setting most similar to `key`, such as `rpc.listen`, if one is similar
/// enough: with few typing errors, truncated, or in another section.
pub(crate) fn suggest_setting(key: &str) -> Option<&'static Setting> {
    let spelled = normalize_key(key)?;
    let begins =
        |name: &str| spelled.len() >= PREFIX_BYTES_MIN && name.starts_with(spelled.as_str());
    let word = spelled.rsplit('.').next().unwrap_or_default();
    nearest_word(&spelled, all_settings().map(|setting| setting.key))
        .and_then(find_setting)
        .or_else(|| all_settings().find(|setting| begins(setting.key)))
        .or_else(|| {
            let name = nearest_word(word, all_settings().map(Setting::name))?;
            all_settings().find(|setting| setting.name() == name)
        })
}

/// Returns the section most similar to `name`, if one is similar enough.
pub(crate) fn suggest_section(name: &str) -> Option<&'static str> {
    let sections = SECTIONS.iter().map(|section| section.name);
    nearest_word(&normalize_key(name)?, sections)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_settings_are_suggested() {
        for (key, expected) in [
            ("rpc.listn", Some("rpc.listen")),
            ("rcp.listen", Some("rpc.listen")),
            ("RPC.LISTEN", Some("rpc.listen")),
            ("rpc.cors-origins", Some("rpc.cors_origins")),
            ("rpc.body_bytes", Some("rpc.body_bytes_max")),
            ("store.filter", Some("log.filter")),
            ("metrics.lisen", Some("metrics.listen")),
            ("fromat", Some("log.format")),
            ("rpc.moniker", None),
            ("moniker", None),
            ("x", None),
            ("", None),
        ] {
            let suggestion = suggest_setting(key).map(|setting| setting.key);
            assert_eq!(suggestion, expected, "{key}");
        }
        let long = format!("rpc.listen{}", "x".repeat(64));
        assert!(suggest_setting(&long).is_none());
    }

    #[test]
    fn similar_sections_are_suggested() {
        for (name, expected) in [
            ("rcp", Some("rpc")),
            ("logs", Some("log")),
            ("Mem-pool", Some("mempool")),
            ("sql", None),
            ("x", None),
        ] {
            assert_eq!(suggest_section(name), expected, "{name}");
        }
    }
}
