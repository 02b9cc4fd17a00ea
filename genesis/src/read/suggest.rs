//! Suggests the key that was probably meant.

use pyralog_primitives::text::nearest_word;

use crate::toml_text::{PREFIX_BYTES_MIN, normalize_key};

/// Returns the known key most similar to `key`, if there is a similar one.
pub(crate) fn suggest(key: &str, known: &[&'static str]) -> Option<&'static str> {
    let spelled = normalize_key(key)?;
    let begins = |candidate: &&&str| {
        spelled.len() >= PREFIX_BYTES_MIN
            && (candidate.starts_with(&spelled) || spelled.starts_with(**candidate))
    };
    nearest_word(&spelled, known.iter().copied()).or_else(|| known.iter().find(begins).copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_keys_and_prefixes_are_suggested() {
        let known = ["name", "public_key", "stake", "possession"];
        for (key, expected) in [
            ("steak", Some("stake")),
            ("publickey", Some("public_key")),
            ("public-key", Some("public_key")),
            ("PUBLIC_KEY", Some("public_key")),
            ("poss", Some("possession")),
            ("stake_amount", Some("stake")),
            ("moniker", None),
            ("", None),
            ("p", None),
        ] {
            assert_eq!(suggest(key, &known), expected, "{key}");
        }
        let long = format!("stake{}", "x".repeat(64));
        assert_eq!(suggest(&long, &known), None);
    }
}
