//! Ids of objects.

use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};

/// Id of an object of the catalogue: PostgreSQL's OID.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize,
)]
pub struct ObjectId(u32);

impl ObjectId {
    /// First id of an object that a user creates. Smaller ids are those of PostgreSQL's own
    /// objects.
    pub const FIRST_USER: Self = Self(16_384);
    /// First id of an object of external tables, which have the ids from here to [`Self::FIRST_USER`].
    pub const FIRST_EXTERNAL: Self = Self(16_000);
    /// First id of a temporary object. Each session assigns these ids itself, so two sessions can use the
    /// same one. Some clients read ids as signed numbers, so these are positive.
    pub const FIRST_TEMPORARY: Self = Self(0x7000_0000);
    /// Schema `pg_temp` with the temporary objects of a session.
    pub const TEMPORARY_SCHEMA: Self = Self::FIRST_TEMPORARY;
    /// Schema `public`.
    pub const PUBLIC_SCHEMA: Self = Self(2_200);
    /// Schema `pg_catalog`.
    pub const SYSTEM_SCHEMA: Self = Self(11);

    /// Database.
    pub const DATABASE: Self = Self(5);
    /// Id that `pg_database` shows for it. Tools hide databases with an id below [`Self::FIRST_USER`],
    /// and some read ids as signed numbers.
    pub const SHOWN_DATABASE: Self = Self(i32::MAX.cast_unsigned());
    /// Role `postgres`.
    pub const SUPERUSER: Self = Self(10);
    /// Role `pg_database_owner`, whose only member is the owner of the database.
    pub const DATABASE_OWNER: Self = Self(6_171);
    /// Role `pg_read_all_data`.
    pub const READ_ALL_DATA: Self = Self(6_181);
    /// Role `pg_write_all_data`.
    pub const WRITE_ALL_DATA: Self = Self(6_182);
    /// Role `pg_signal_backend`, whose members can stop the statements of others.
    pub const SIGNAL_BACKEND: Self = Self(4_200);
    /// Role `pg_checkpoint`, whose members can anchor the record log.
    pub const CHECKPOINT: Self = Self(4_544);

    /// Wraps an id.
    pub const fn new(id: u32) -> Self {
        Self(id)
    }

    /// Returns the id.
    pub const fn get(self) -> u32 {
        self.0
    }

    /// Reports whether the object is an external table, or belongs to one. Nobody can change it.
    pub fn is_external(self) -> bool {
        (Self::FIRST_EXTERNAL..Self::FIRST_USER).contains(&self)
    }

    /// Reports whether the object is a temporary one of a session, or belongs to one.
    pub fn is_temporary(self) -> bool {
        self >= Self::FIRST_TEMPORARY
    }

    /// Returns the following id.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
