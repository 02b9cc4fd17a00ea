//! Prepared statements and portals of a session, by their names.

use std::collections::BTreeMap;

use crate::error::SqlError;

/// Objects with names, limited in number and size. The unnamed object has the name "".
#[derive(Debug)]
pub(crate) struct NamedObjects<T> {
    kind: &'static str,
    objects: BTreeMap<String, (T, usize)>,
    bytes: usize,
    count_max: usize,
    bytes_max: usize,
}

impl<T> NamedObjects<T> {
    /// `kind` is the plural that errors use.
    pub(crate) fn new(kind: &'static str, count_max: usize, bytes_max: usize) -> Self {
        Self {
            kind,
            objects: BTreeMap::new(),
            bytes: 0,
            count_max,
            bytes_max,
        }
    }

    /// Fails if there is no room for another object of this size.
    pub(crate) fn check_room(&self, bytes: usize) -> Result<(), SqlError> {
        if self.objects.len() < self.count_max && self.bytes + bytes <= self.bytes_max {
            return Ok(());
        }
        let message = format!(
            "too many {}: a session may have {} with {} bytes in total",
            self.kind, self.count_max, self.bytes_max
        );
        Err(SqlError::new("53400", message).with_hint("Close those that are no longer used."))
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.objects.contains_key(name)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&T> {
        self.objects.get(name).map(|(object, _)| object)
    }

    pub(crate) fn insert(&mut self, name: String, object: T, bytes: usize) {
        self.remove(&name);
        self.bytes += bytes;
        self.objects.insert(name, (object, bytes));
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<T> {
        let (object, bytes) = self.objects.remove(name)?;
        self.bytes -= bytes;
        Some(object)
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(&T) -> bool) {
        self.objects.retain(|_, (object, _)| is_kept(object));
        self.bytes = self.objects.values().map(|(_, bytes)| bytes).sum();
    }

    pub(crate) fn clear(&mut self) {
        self.objects.clear();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_objects_free_their_room() {
        let mut objects = NamedObjects::new("statements", 2, 10);
        objects.insert("a".to_owned(), 1, 8);
        assert!(objects.check_room(3).is_err());
        objects.insert("a".to_owned(), 2, 4);
        assert!(objects.check_room(6).is_ok());
        objects.insert("b".to_owned(), 3, 0);
        assert!(objects.check_room(0).is_err());
        assert_eq!(objects.remove("a"), Some(2));
        assert!(objects.check_room(10).is_ok());
    }
}
