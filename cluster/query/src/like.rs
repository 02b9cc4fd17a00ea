//! `LIKE` with constant patterns.

use memchr::memmem::Finder;

/// Maximum length of a pattern, and of a text for a pattern with `_`, whose time is the product of both. Too low:
/// queries run in the row engine. Too high: cancellation is late.
pub(crate) const PATTERN_BYTES_MAX: usize = 1 << 10;
const TEXT_BYTES_MAX: usize = 64 << 10;

/// Pattern without escapes, split at each `%`.
pub(crate) struct LikePattern {
    parts: Vec<Segment>,
    has_any_character: bool,
}

/// Text between two `%`.
struct Segment {
    text: Box<str>,
    finder: Finder<'static>,
}

impl Segment {
    fn new(text: &str) -> Self {
        Self {
            text: text.into(),
            finder: Finder::new(text).into_owned(),
        }
    }
}

impl LikePattern {
    pub(crate) fn new(pattern: &str) -> Self {
        Self {
            parts: pattern.split('%').map(Segment::new).collect(),
            has_any_character: pattern.contains('_'),
        }
    }

    /// Reports whether a match may take too long to go without a cancellation check.
    pub(crate) fn is_slow_for(&self, text: &str) -> bool {
        self.has_any_character && text.len() > TEXT_BYTES_MAX
    }

    /// Reports whether the whole text matches.
    pub(crate) fn matches(&self, text: &str) -> bool {
        let (first, rest) = self
            .parts
            .split_first()
            .expect("there is at least one part");
        let Some(mut text) = self.strip(text, &first.text) else {
            return false;
        };
        let Some((last, middle)) = rest.split_last() else {
            return text.is_empty();
        };
        for part in middle {
            match self.find(text, part) {
                Some(after) => text = after,
                None => return false,
            }
        }
        let last = &*last.text;
        if !self.has_any_character {
            return text.ends_with(last);
        }
        let length = last.chars().count();
        let start = text.char_indices().rev().nth(length.wrapping_sub(1));
        match (length, start) {
            (0, _) => true,
            (_, Some((start, _))) => self.strip(&text[start..], last) == Some(""),
            _ => false,
        }
    }

    /// Returns the text after a part at its start.
    fn strip<'t>(&self, text: &'t str, part: &str) -> Option<&'t str> {
        if !self.has_any_character {
            return text.strip_prefix(part);
        }
        let mut rest = text.chars();
        for wanted in part.chars() {
            let found = rest.next()?;
            if wanted != '_' && wanted != found {
                return None;
            }
        }
        Some(rest.as_str())
    }

    /// Returns the text after the first occurrence of a part.
    fn find<'t>(&self, text: &'t str, part: &Segment) -> Option<&'t str> {
        if !self.has_any_character {
            let start = part.finder.find(text.as_bytes())?;
            return Some(&text[start + part.text.len()..]);
        }
        let starts = text.char_indices().map(|(start, _)| start);
        let mut starts = starts.chain([text.len()]);
        starts.find_map(|start| self.strip(&text[start..], &part.text))
    }
}

#[cfg(test)]
mod tests {
    use super::LikePattern;

    #[test]
    fn like_matches_whole_text() {
        let cases = [
            ("", "", true),
            ("a", "", false),
            ("abc", "abc", true),
            ("abc", "ab", false),
            ("abc", "a%", true),
            ("abc", "%c", true),
            ("abc", "%b%", true),
            ("abc", "%%", true),
            ("aab", "a%ab", true),
            ("ab", "ab%b", false),
            ("special requests", "%special%requests%", true),
            ("requests special", "%special%requests%", false),
            ("äbc", "_b_", true),
            ("äbc", "%_c", true),
            ("abc", "____", false),
            ("abc", "%a__%", true),
            ("abc", "_%_%_%_", false),
        ];
        for (text, pattern, expected) in cases {
            let found = LikePattern::new(pattern).matches(text);
            assert_eq!(found, expected, "{text} LIKE {pattern}");
        }
    }
}
