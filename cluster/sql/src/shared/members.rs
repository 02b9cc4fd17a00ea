//! Members and owners of a shared database.
//!
//! A *member* is an account whose address is the name of a role that may log in. An *owner* is a member in
//! the role `owners`.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{Address, LeafCount};
use pyralog_types::storage::StorageError;
use pyralog_types::{SqlError, SqlState};

use super::command::Step;
use super::private::ReaderKey;
use super::state::{DatabaseReader, READER_KEYS, VOTES, read, system_key};
use crate::catalog::{Catalog, ObjectId, RoleAttribute};

/// Name of the role of the owners.
pub const OWNERS: &str = "owners";

/// Latest vote of an owner. It counts until the catalogue changes.
#[derive(Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(super) struct Vote {
    pub(super) catalog_version: LeafCount,
    pub(super) steps: Vec<Step>,
}

/// Member of a database, for people.
#[derive(Clone, Debug)]
pub struct MemberInfo {
    /// Its account.
    pub account: Address,
    /// Whether it is an owner.
    pub is_owner: bool,
    /// Whether it has published a key for private columns.
    pub has_key: bool,
    /// Changes for which it has voted.
    pub vote: Option<Vec<Step>>,
}

/// Returns the role of a member.
pub(super) fn member_role(catalog: &Catalog, account: Address) -> Result<ObjectId, SqlError> {
    let role = catalog.find_role(&account.to_string());
    let role = role.filter(|role| role.has(RoleAttribute::Login));
    role.map(|role| role.id).ok_or_else(|| {
        let message = format!("account {account} is not a member of the database");
        let hint = format!("The owners add it with CREATE USER {account}.");
        SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message).with_hint(hint)
    })
}

/// Returns the role as which a member runs statements. Owners are `postgres`, so that their objects belong
/// to no single account.
pub fn acting_role(catalog: &Catalog, account: Address) -> Result<ObjectId, SqlError> {
    let role = member_role(catalog, account)?;
    Ok(if is_owner(catalog, role) {
        ObjectId::SUPERUSER
    } else {
        role
    })
}

pub(super) fn is_owner(catalog: &Catalog, role: ObjectId) -> bool {
    catalog
        .find_role(OWNERS)
        .is_some_and(|owners| catalog.is_granted(role, owners.id))
}

/// Iterates over all members with their roles.
pub(super) fn members(catalog: &Catalog) -> impl Iterator<Item = (Address, ObjectId)> {
    let roles = catalog
        .roles()
        .filter(|role| role.has(RoleAttribute::Login));
    roles.filter_map(|role| {
        let account: Address = role.name.parse().ok()?;
        // An address in capitals must not vote a second time.
        (account.to_string() == *role.name).then_some((account, role.id))
    })
}

pub(super) fn owners(catalog: &Catalog) -> Vec<Address> {
    let owners = members(catalog).filter(|(_, role)| is_owner(catalog, *role));
    owners.map(|(account, _)| account).collect()
}

pub(super) fn read_vote(
    reader: &dyn DatabaseReader,
    owner: Address,
) -> Result<Option<Vote>, StorageError> {
    read(reader, &system_key(VOTES, owner.as_bytes()))
}

pub(super) fn read_key(
    reader: &dyn DatabaseReader,
    account: Address,
) -> Result<Option<ReaderKey>, StorageError> {
    read(reader, &system_key(READER_KEYS, account.as_bytes()))
}

/// Returns all members.
pub fn list_members(
    reader: &dyn DatabaseReader,
    catalog: &Catalog,
) -> Result<Vec<MemberInfo>, StorageError> {
    let members = members(catalog).map(|(account, role)| {
        let vote = read_vote(reader, account)?;
        let vote = vote.filter(|vote| vote.catalog_version == catalog.version);
        Ok(MemberInfo {
            account,
            is_owner: is_owner(catalog, role),
            has_key: read_key(reader, account)?.is_some(),
            vote: vote.map(|vote| vote.steps),
        })
    });
    members.collect()
}
