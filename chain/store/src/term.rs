//! Search terms of the event index.

use std::sync::LazyLock;

use blake3::hazmat::{ContextKey, HasherExt, hash_derive_key_context};
use pyralog_primitives::action::Name;
use pyralog_primitives::receipt::{Attribute, Outcome, Receipt};

const TERM_CONTEXT: &str = "pyralog 2026-11-21 store term v1";
/// Length of a term hash. Too low: different terms collide by chance.
const TERM_BYTES: usize = 16;
/// Terminator of a name; names contain no zero byte.
const END: &[u8] = &[0];

/// Hash of an event name, alone or with one attribute.
///
/// An attacker can find two terms with the same hash with about 2^64 attempts. So a client
/// must compare the returned events with its query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SearchTerm([u8; TERM_BYTES]);

impl SearchTerm {
    /// Returns the term of all events with this name.
    pub fn from_event_name(event: &Name) -> Self {
        Self::from_parts(&[event.as_str().as_bytes(), END])
    }

    /// Returns the term of all events with this name and attribute.
    pub fn from_attribute(event: &Name, attribute: &Name, value: &[u8]) -> Self {
        let (event, attribute) = (event.as_str().as_bytes(), attribute.as_str().as_bytes());
        Self::from_parts(&[event, END, attribute, END, value])
    }

    fn from_parts(parts: &[&[u8]]) -> Self {
        static KEY: LazyLock<ContextKey> = LazyLock::new(|| hash_derive_key_context(TERM_CONTEXT));
        let mut hasher = blake3::Hasher::new_from_context_key(&KEY);
        for part in parts {
            hasher.update(part);
        }
        let hash = hasher.finalize();
        Self(*hash.as_bytes().first_chunk().expect("a hash is longer"))
    }

    pub(crate) fn as_bytes(&self) -> &[u8; TERM_BYTES] {
        &self.0
    }

    pub(crate) fn from_bytes(bytes: [u8; TERM_BYTES]) -> Self {
        Self(bytes)
    }
}

/// Returns all terms of the events of a block, each with the position of its transaction,
/// sorted and without duplicates.
pub(crate) fn terms_of(receipts: &[Receipt]) -> Vec<(SearchTerm, u32)> {
    let mut terms = Vec::with_capacity(receipts.len() * 4);
    let mut last_name = None;
    for (receipt, position) in receipts.iter().zip(0..) {
        let Outcome::Applied { events } = &receipt.outcome else {
            continue;
        };
        for event in events.iter() {
            // Consecutive events mostly have the same name.
            last_name.take_if(|(name, _)| *name != &event.name);
            let (_, term) = last_name
                .get_or_insert_with(|| (&event.name, SearchTerm::from_event_name(&event.name)));
            terms.push((*term, position));
            for Attribute { name, value } in event.attributes.iter() {
                terms.push((
                    SearchTerm::from_attribute(&event.name, name, value),
                    position,
                ));
            }
        }
    }
    // Integers compare without a call of `memcmp`.
    terms.sort_unstable_by_key(|(term, position)| (u128::from_be_bytes(term.0), *position));
    terms.dedup();
    terms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn term_is_a_prefix_of_the_derived_key() {
        let name = |text| Name::new(text).unwrap();
        let term = SearchTerm::from_attribute(&name("transfer"), &name("to"), b"value");
        let hash = blake3::derive_key(TERM_CONTEXT, b"transfer\0to\0value");
        assert_eq!(term.as_bytes(), &hash[..TERM_BYTES]);
    }

    #[test]
    fn terms_with_any_different_part_differ() {
        let name = |text| Name::new(text).unwrap();
        let (a, ab, b) = (name("a"), name("ab"), name("b"));
        let terms = [
            SearchTerm::from_event_name(&a),
            SearchTerm::from_event_name(&ab),
            SearchTerm::from_attribute(&a, &b, b""),
            SearchTerm::from_attribute(&ab, &b, b""),
            SearchTerm::from_attribute(&a, &ab, b""),
            SearchTerm::from_attribute(&a, &b, b"c"),
            SearchTerm::from_attribute(&a, &b, b"\0"),
        ];
        for (place, term) in terms.iter().enumerate() {
            assert!(!terms[..place].contains(term), "{place}");
        }
    }
}
