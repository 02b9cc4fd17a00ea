//! BIP-39: a secret encoded as English words for backup on paper.
//!
//! The words include a checksum, so most copying errors are detected. An error names the
//! position and a suggested word, and never repeats the other words.

use std::fmt;
use std::str::FromStr;

use bip39::Language;
use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use crate::derive::MasterSeed;

/// Mnemonic of 12, 15, 18, 21 or 24 words. Wiped from memory when dropped; never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Mnemonic(bip39::Mnemonic);

impl Mnemonic {
    /// Maximum input length in bytes. The longest mnemonic has 215; the rest allows for
    /// extra whitespace. Higher: large inputs only waste time.
    pub const PHRASE_BYTES_MAX: usize = 1024;

    /// Creates a mnemonic from 16, 20, 24, 28 or 32 bytes, which must be unguessable.
    pub fn from_entropy(entropy: &[u8]) -> Result<Self, MnemonicError> {
        bip39::Mnemonic::from_entropy_in(Language::English, entropy)
            .map(Self)
            .map_err(|_| MnemonicError::EntropyLength {
                bytes: entropy.len(),
            })
    }

    /// Returns the words in lower case, separated by single spaces.
    pub fn to_phrase(&self) -> Zeroizing<String> {
        // Large enough for the longest mnemonic, so the string is never reallocated.
        let mut phrase = Zeroizing::new(String::with_capacity(Self::PHRASE_BYTES_MAX));
        for word in self.0.words() {
            if !phrase.is_empty() {
                phrase.push(' ');
            }
            phrase.push_str(word);
        }
        phrase
    }

    /// Returns the master seed. Every passphrase is valid and yields a different seed.
    pub fn to_seed(&self, passphrase: &str) -> MasterSeed {
        let bytes = passphrase.nfkd().map(char::len_utf8).sum();
        let mut normal = Zeroizing::new(String::with_capacity(bytes));
        normal.extend(passphrase.nfkd());
        let seed = Zeroizing::new(self.0.to_seed_normalized(&normal));
        MasterSeed::from_bytes(&*seed).expect("a BIP-39 seed has 64 bytes, which SLIP-0010 takes")
    }

    /// Returns the number of words.
    pub fn word_count(&self) -> usize {
        self.0.word_count()
    }
}

impl FromStr for Mnemonic {
    type Err = MnemonicError;

    /// Parses words separated by any whitespace, in any case.
    fn from_str(text: &str) -> Result<Self, MnemonicError> {
        if text.len() > Self::PHRASE_BYTES_MAX {
            return Err(MnemonicError::TooLong { bytes: text.len() });
        }
        let phrase = Zeroizing::new(text.to_ascii_lowercase());
        bip39::Mnemonic::parse_in_normalized(Language::English, &phrase)
            .map(Self)
            .map_err(|error| MnemonicError::from_library(&error, &phrase))
    }
}

impl fmt::Debug for Mnemonic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Mnemonic({} words, not shown)", self.word_count())
    }
}

/// Error for an invalid mnemonic or invalid entropy. The user should check the written
/// copy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MnemonicError {
    /// The number of words is not one of the five allowed.
    #[error("a mnemonic has 12, 15, 18, 21 or 24 words, not {found}")]
    WordCount {
        /// Number of words in the input.
        found: usize,
    },
    /// A word is not in the word list.
    #[error("word {position} is not in the English word list{}", meant(*.suggestion))]
    UnknownWord {
        /// Position of the word, counted from 1.
        position: usize,
        /// Closest word in the list, if one is similar.
        suggestion: Option<&'static str>,
    },
    /// Every word is valid, but the checksum does not match.
    #[error(
        "each word is in the word list, but the checksum does not match: \
         a word is wrong, or two words are swapped"
    )]
    Checksum,
    /// The text is longer than any mnemonic.
    #[error(
        "the input has {bytes} bytes, but a mnemonic has at most {}",
        Mnemonic::PHRASE_BYTES_MAX
    )]
    TooLong {
        /// Length of the input in bytes.
        bytes: usize,
    },
    /// The entropy has a length that BIP-39 does not allow.
    #[error("the entropy of a mnemonic has 16, 20, 24, 28 or 32 bytes, not {bytes}")]
    EntropyLength {
        /// Length of the entropy in bytes.
        bytes: usize,
    },
}

impl MnemonicError {
    fn from_library(error: &bip39::Error, phrase: &str) -> Self {
        match error {
            bip39::Error::UnknownWord(index) => Self::UnknownWord {
                position: index + 1,
                suggestion: phrase.split_whitespace().nth(*index).and_then(nearest_word),
            },
            bip39::Error::InvalidChecksum => Self::Checksum,
            // The library has other errors only for entropy and for several languages.
            // Neither can occur when parsing English words.
            _ => Self::WordCount {
                found: phrase.split_whitespace().count(),
            },
        }
    }
}

fn meant(suggestion: Option<&str>) -> String {
    suggestion.map_or_else(String::new, |word| format!("; did you mean '{word}'?"))
}

/// Returns the closest word in the list.
fn nearest_word(typed: &str) -> Option<&'static str> {
    // No word is similar to longer input: the longest word has 8 letters.
    const TYPED_BYTES_MAX: usize = 12;
    const EDITS_MAX: usize = 2;
    if typed.len() > TYPED_BYTES_MAX {
        return None;
    }
    let words = Language::English.word_list();
    // The first four letters identify a word, by design of the list.
    let same_start = typed
        .get(..4)
        .and_then(|start| words.iter().find(|word| word.starts_with(start)));
    let nearest = || {
        words
            .iter()
            .map(|word| (strsim::levenshtein(typed, word), word))
            .min_by_key(|(edits, _)| *edits)
            .filter(|(edits, _)| *edits <= EDITS_MAX)
            .map(|(_, word)| word)
    };
    same_start.or_else(nearest).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PHRASE: &str =
        "legal winner thank year wave sausage worth useful legal winner thank yellow";

    #[test]
    fn whitespace_and_case_are_ignored() {
        let mnemonic: Mnemonic = PHRASE.parse().unwrap();
        let sloppy = format!("\n {}\t", PHRASE.to_uppercase().replace(' ', "\r\n  "));
        assert_eq!(sloppy.parse(), Ok(mnemonic.clone()));
        assert_eq!(*mnemonic.to_phrase(), PHRASE);
    }

    #[test]
    fn unknown_word_reports_position_and_suggestion() {
        for (typed, suggestion) in [
            ("sausagge", Some("sausage")),
            ("suasage", Some("sausage")),
            ("sausag", Some("sausage")),
            ("xylophonist", None),
            ("äöü", None),
            ("zzzzzzzzzzzzzzzzzzzz", None),
        ] {
            let text = PHRASE.replace("sausage", typed);
            let error = text.parse::<Mnemonic>().unwrap_err();
            let expected = MnemonicError::UnknownWord {
                position: 6,
                suggestion,
            };
            assert_eq!(error, expected, "{typed}");
        }
    }

    #[test]
    fn word_with_missing_letter_is_suggested() {
        for word in Language::English.word_list() {
            let typed = &word[..word.len() - 1];
            if !Language::English.word_list().contains(&typed) {
                let near = nearest_word(typed).expect("one letter is missing");
                assert!(strsim::levenshtein(typed, near) <= 2, "{typed} {near}");
            }
        }
    }

    #[test]
    fn invalid_word_count_is_reported() {
        for count in [0, 1, 11, 13, 23, 25, 48] {
            let text = vec!["zoo"; count].join(" ");
            assert_eq!(
                text.parse::<Mnemonic>(),
                Err(MnemonicError::WordCount { found: count })
            );
        }
    }

    #[test]
    fn swapped_words_and_invalid_lengths_are_rejected() {
        let swapped = PHRASE.replace("worth useful", "useful worth");
        assert_eq!(swapped.parse::<Mnemonic>(), Err(MnemonicError::Checksum));
        let long = " ".repeat(Mnemonic::PHRASE_BYTES_MAX + 1);
        assert_eq!(
            long.parse::<Mnemonic>(),
            Err(MnemonicError::TooLong { bytes: 1025 })
        );
        for bytes in [0, 15, 17, 31, 33, 64] {
            assert_eq!(
                Mnemonic::from_entropy(&vec![7; bytes]),
                Err(MnemonicError::EntropyLength { bytes })
            );
        }
    }

    #[test]
    fn words_are_never_printed() {
        let mnemonic: Mnemonic = PHRASE.parse().unwrap();
        let shown = format!("{mnemonic:?}");
        assert!(PHRASE.split(' ').all(|word| !shown.contains(word)));
        let error = PHRASE.replace("year", "yyar").parse::<Mnemonic>();
        let message = error.unwrap_err().to_string();
        assert_eq!(
            message,
            "word 4 is not in the English word list; did you mean 'year'?"
        );
    }
}
