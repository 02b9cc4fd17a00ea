//! Logins: the role of a client, and its password.

use std::io;
use std::path::{Path, PathBuf};

use pyralog_io::file::{Access, write_atomically};
use pyralog_pgwire::session::Login;
use pyralog_pgwire::{
    Authentication, Backend as _, Interrupt, ScramVerifier, Session as _, SqlError,
};
use pyralog_sql::catalog::{Catalog, ObjectId, Privileges, Role, RoleAttribute};
use pyralog_types::Timestamp;

use crate::database::{Database, now};
use crate::session::ClientSession;

/// File in the directory of a database with the secret that hides which users exist.
const LOGIN_SECRET: &str = "login-secret";

/// Error of [`Database::require_passwords`].
#[derive(Debug, thiserror::Error)]
pub enum PasswordError {
    /// The password of `postgres` could not be set.
    #[error("cannot set the password of the user postgres: {0}")]
    Set(SqlError),
    /// Nobody could log in.
    #[error("no user has a password")]
    Missing,
    /// The users could not be read.
    #[error("cannot read the users: {0}")]
    Users(SqlError),
    /// The file with the login secret could not be read or created.
    #[error("cannot use {}: {source}", path.display())]
    Secret {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        source: io::Error,
    },
}

/// Reads the secret that hides which users exist. A new database gets one.
fn login_secret(path: &Path) -> io::Result<[u8; 32]> {
    match std::fs::read(path) {
        Ok(bytes) => {
            if let Ok(secret) = bytes.try_into() {
                return Ok(secret);
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(io::Error::other)?;
    write_atomically(path, &secret, Access::Owner)?;
    Ok(secret)
}

impl Database {
    /// Returns the role as which a client logs in.
    ///
    /// While the database has no roles besides `postgres`, a client without a password may have any
    /// name, and is `postgres`.
    pub(crate) fn login_role<'c>(
        login: &Login,
        catalog: &'c Catalog,
    ) -> Result<&'c Role, SqlError> {
        let refuse = |message| Err(SqlError::fatal("28000", message));
        let user = &login.user;
        let is_superuser = !login.is_password_checked
            && !catalog.has_own_roles()
            && catalog.find_role(user).is_none();
        let role = if is_superuser {
            catalog.role(ObjectId::SUPERUSER)
        } else {
            catalog.find_role(user)
        };
        match role {
            None => refuse(format!("role \"{user}\" does not exist")),
            Some(role) if !role.has(RoleAttribute::Login) => {
                refuse(format!("role \"{user}\" is not permitted to log in"))
            }
            Some(role) => Ok(role),
        }
    }

    /// Checks that a role may connect, and has not too many sessions.
    pub(crate) fn check_connection(&self, role: &Role, catalog: &Catalog) -> Result<(), SqlError> {
        if role.has(RoleAttribute::Superuser) {
            return Ok(());
        }
        let name = &self.origin().database;
        if !catalog.has_privileges(role.id, ObjectId::DATABASE, Privileges::CONNECT) {
            let message = format!("permission denied for database \"{name}\"");
            let error = SqlError::fatal("42501", message);
            return Err(error.with_detail("User does not have CONNECT privilege."));
        }
        let limit = usize::try_from(role.connection_limit);
        if limit.is_ok_and(|limit| self.clients().count(role.id) >= limit) {
            let message = format!("too many connections for role \"{}\"", role.name);
            return Err(SqlError::fatal("53300", message));
        }
        Ok(())
    }

    /// Returns the verifier of a password that has not expired.
    pub(crate) fn find_password(&self, user: &str) -> Result<Option<ScramVerifier>, SqlError> {
        let catalog = self.snapshot()?.catalog;
        let role = catalog.find_role(user).filter(|role| {
            let is_valid = |until: Timestamp| until > now().0;
            role.valid_until.is_none_or(is_valid)
        });
        let password = role.and_then(|role| role.password.as_ref());
        Ok(password.and_then(|password| password.as_str().parse().ok()))
    }

    /// Reports whether any role can log in with a password.
    fn has_passwords(&self) -> Result<bool, SqlError> {
        let catalog = self.snapshot()?.catalog;
        let mut roles = catalog.roles();
        Ok(roles.any(|role| role.password.is_some() && role.has(RoleAttribute::Login)))
    }

    /// Opens a session of the superuser `postgres` for a part of this program. Its process id is
    /// negative, so it differs from those of connections.
    pub async fn connect_superuser(
        &self,
        application_name: &str,
        interrupt: Interrupt,
    ) -> Result<ClientSession, SqlError> {
        self.connect_superuser_to(None, application_name, interrupt)
            .await
    }

    /// Like [`Self::connect_superuser`], for the shared database with this name, if there is one.
    pub async fn connect_superuser_to(
        &self,
        database: Option<&str>,
        application_name: &str,
        interrupt: Interrupt,
    ) -> Result<ClientSession, SqlError> {
        let catalog = self.snapshot()?.catalog;
        let number = self.next_number() % u64::from(i32::MAX.unsigned_abs());
        let number = i32::try_from(number).expect("the remainder is less than the divisor");
        let login = Login {
            user: catalog.role_name(ObjectId::SUPERUSER),
            database: database.map_or_else(|| self.origin().database.to_string(), str::to_owned),
            settings: [("application_name".to_owned(), application_name.to_owned())].into(),
            address: ([127, 0, 0, 1], 0).into(),
            is_encrypted: false,
            is_password_checked: false,
            process_id: -1 - number,
        };
        self.connect(login, interrupt).await
    }

    /// Returns an authentication by the passwords of the roles. `dir` is the directory of the database.
    /// The user `postgres` gets a new password if there is one.
    pub async fn require_passwords(
        &self,
        dir: &Path,
        new_password: Option<&str>,
    ) -> Result<Authentication, PasswordError> {
        if let Some(password) = new_password {
            let set = self.set_superuser_password(password).await;
            set.map_err(PasswordError::Set)?;
        }
        if !self.has_passwords().map_err(PasswordError::Users)? {
            return Err(PasswordError::Missing);
        }
        let path = dir.join(LOGIN_SECRET);
        match login_secret(&path) {
            Ok(secret) => Ok(Authentication::Scram { secret }),
            Err(source) => Err(PasswordError::Secret { path, source }),
        }
    }

    /// Sets the password of the superuser `postgres`, unless it has this one already.
    pub async fn set_superuser_password(&self, password: &str) -> Result<(), SqlError> {
        let catalog = self.snapshot()?.catalog;
        let name = catalog.role_name(ObjectId::SUPERUSER);
        let known = self.find_password(&name)?;
        if known.is_some_and(|known| known.matches(password)) {
            return Ok(());
        }
        let interrupt = Interrupt::default();
        let mut session = self.connect_superuser("", interrupt).await?;
        let password = password.replace('\'', "''");
        let sql = format!("ALTER ROLE CURRENT_USER PASSWORD '{password}' VALID UNTIL 'infinity'");
        for syntax in session.parse(&sql)? {
            let statement = session.prepare(syntax, &[]).await?.statement;
            session.execute(&statement, Vec::new()).await?;
        }
        session.commit_implicit().await
    }
}
