//! Members, owners and privileges.
//!
//! A *member* is an account whose address is the name of a role that may log in. An *owner* of the database is a member
//! in the role `owners`. A role has the privileges of all roles that it is in.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_primitives::Address;
use pyralog_types::{ObjectId, SqlError};

use super::CompiledCatalog;
use crate::error::denied;
use crate::form::privilege::{CREATE, REFERENCES, USAGE};
use crate::form::{Change, Constraint, Object, ObjectKey, Part, Rule};
use crate::meter::{Meter, STEP_COST};

/// First id that only the owners of the database give to objects, so that no other member can use up all ids.
const RESERVED_ID: ObjectId = ObjectId::new(1 << 30);

/// Roles whose privileges a command has.
pub(crate) struct Actor(BTreeSet<ObjectId>);

impl CompiledCatalog {
    pub(super) fn find_members(&self) -> BTreeMap<Address, ObjectId> {
        let members = self.objects.iter().filter_map(|(key, object)| {
            let Object::Role {
                name,
                can_login: true,
            } = object
            else {
                return None;
            };
            let account: Address = name.parse().ok()?;
            // An address in capitals must not vote a second time.
            (account.to_string() == **name).then_some((account, key.id))
        });
        members.collect()
    }

    /// Iterates over all members.
    pub fn members(&self) -> impl Iterator<Item = Address> {
        self.members.keys().copied()
    }

    /// Iterates over the members that are in a role.
    pub fn accounts_in(&self, role: ObjectId) -> impl Iterator<Item = Address> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for key in self.objects.keys() {
            if let Part::MemberOf(group) = key.part {
                groups.entry(group).or_default().push(key.id);
            }
        }
        let (mut roles, mut pending) = (BTreeSet::new(), vec![role]);
        while let Some(group) = pending.pop() {
            roles.insert(group);
            pending.extend(groups.remove(&group).unwrap_or_default());
        }
        self.members
            .iter()
            .filter_map(move |(account, role)| roles.contains(role).then_some(*account))
    }

    /// Reports whether an account is an owner of the database.
    pub fn is_owner(&self, account: Address) -> bool {
        self.owners.contains(&account)
    }

    /// Returns the role of a member.
    pub fn member_role(&self, account: Address) -> Result<ObjectId, SqlError> {
        self.members.get(&account).copied().ok_or_else(|| {
            denied(format!("account {account} is not a member of the database"))
                .with_hint(format!("The owners add it with CREATE USER {account}."))
        })
    }

    /// Returns the role as which a member runs statements. Owners are `postgres`, so that their objects belong to no
    /// single account.
    pub fn acting_role(&self, account: Address) -> Result<ObjectId, SqlError> {
        let role = self.member_role(account)?;
        Ok(if self.is_owner(account) {
            ObjectId::SUPERUSER
        } else {
            role
        })
    }

    /// Returns the owner of an object or of its table; `postgres` if it has none.
    pub(crate) fn owner_of(&self, id: ObjectId) -> ObjectId {
        let id = self.object(id).and_then(Object::table).unwrap_or(id);
        self.object(id)
            .and_then(Object::owner)
            .unwrap_or(ObjectId::SUPERUSER)
    }

    fn schema_of(&self, id: ObjectId) -> Option<ObjectId> {
        let id = self.object(id)?.table().unwrap_or(id);
        Some(self.object(id)?.header()?.schema)
    }

    fn describe(&self, id: ObjectId) -> String {
        self.object(id)
            .and_then(|object| Some(format!("{} {}", object.kind(), object.name()?)))
            .unwrap_or_else(|| "the database".to_owned())
    }
}

impl Actor {
    /// Collects a role and those that it is in. Only a superuser can change these during a command.
    pub(crate) fn new(
        role: ObjectId,
        catalog: &CompiledCatalog,
        meter: &Meter,
    ) -> Result<Self, SqlError> {
        let (mut roles, mut pending) = (BTreeSet::from([role]), vec![role]);
        while let Some(member) = pending.pop() {
            let [first, last] = [0, u32::MAX]
                .map(|group| ObjectKey::new(member, Part::MemberOf(ObjectId::new(group))));
            for (key, _) in catalog.objects.range(first..=last) {
                meter.charge(2 * STEP_COST)?;
                if let Part::MemberOf(group) = key.part
                    && roles.insert(group)
                {
                    pending.push(group);
                }
            }
        }
        Ok(Self(roles))
    }

    fn is_superuser(&self) -> bool {
        self.0.contains(&ObjectId::SUPERUSER)
    }

    pub(crate) fn is_owner(&self, id: ObjectId, catalog: &CompiledCatalog) -> bool {
        self.is_superuser() || self.0.contains(&catalog.owner_of(id))
    }

    pub(crate) fn check_owner(
        &self,
        id: ObjectId,
        catalog: &CompiledCatalog,
    ) -> Result<(), SqlError> {
        self.is_owner(id, catalog)
            .then_some(())
            .ok_or_else(|| denied(format!("must be owner of {}", catalog.describe(id))))
    }

    /// Checks that the actor has one of some privileges on an object, and may use its schema.
    pub(crate) fn authorize(
        &self,
        id: ObjectId,
        privileges: u16,
        catalog: &CompiledCatalog,
        meter: &Meter,
    ) -> Result<(), SqlError> {
        if let Some(schema) = catalog.schema_of(id) {
            self.authorize(schema, USAGE, catalog, meter)?;
        }
        meter.charge(STEP_COST * (2 + self.0.len()))?;
        let is_granted = |grantee| matches!(catalog.objects.get(&ObjectKey::new(id, Part::Grant(grantee))), Some(Object::Grant(bits)) if bits & privileges != 0);
        if self.is_owner(id, catalog)
            || is_granted(None)
            || self.0.iter().any(|role| is_granted(Some(*role)))
        {
            return Ok(());
        }
        let hint = "If there are several owners, they need a GRANT too. Referential actions need privileges on the referencing table.";
        Err(denied(format!("permission denied for {}", catalog.describe(id))).with_hint(hint))
    }

    /// Checks a change between two catalogues: the actor must own the object in both.
    pub(crate) fn authorize_change(
        &self,
        change: &Change,
        old: &CompiledCatalog,
        new: &CompiledCatalog,
        meter: &Meter,
    ) -> Result<(), SqlError> {
        let id = change.key.id;
        for catalog in [old, new] {
            if catalog.object(id).is_some() || id == ObjectId::DATABASE {
                self.check_owner(id, catalog)?;
            }
        }
        let Some(object) = change
            .object
            .as_ref()
            .filter(|_| change.key.part == Part::Whole)
        else {
            return Ok(());
        };
        let before = old.object(id);
        if before.is_none() && id >= RESERVED_ID {
            self.check_owner(ObjectId::DATABASE, new)?;
        }
        // Only an object that the actor owns has other privileges in the new catalogue.
        let has_new_name = before.and_then(Object::name) != object.name()
            || old.schema_of(id) != new.schema_of(id);
        match object {
            Object::Constraint(Constraint {
                rule: Rule::ForeignKey(key),
                ..
            }) if !before.is_some_and(|before| before.has_same_rule(object)) => {
                self.authorize(key.parent, REFERENCES, new, meter)
            }
            Object::Constraint(Constraint { rule, .. }) if !matches!(rule, Rule::RowKey(_)) => {
                Ok(())
            }
            _ if has_new_name => self.authorize(
                new.schema_of(id).unwrap_or(ObjectId::DATABASE),
                CREATE,
                new,
                meter,
            ),
            _ => Ok(()),
        }
    }
}
