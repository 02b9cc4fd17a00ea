//! Settings of a session: `SET`, `SHOW` and `set_config`.
//!
//! Where the database supports only one value of a setting, `SET` accepts that value and rejects
//! others. Some settings are accepted for compatibility and have no effect.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use pyralog_pgwire::session::SIGNED_TREE_HEAD;
use pyralog_sql::catalog::{Catalog, Name, ObjectId, Role, RoleAttribute, SearchPath};
use pyralog_sql::{IsolationLevel, TransactionModes};
use pyralog_types::{SqlError, SqlState, TimeZone};

use crate::distributed::{DISTRIBUTE, DISTRIBUTE_MODES};
use crate::large_read::{ENGINES, SETTING};

/// Maximum length of all settings of a session. Too low: nobody notices. Too high: clients can fill
/// the memory.
const BYTES_MAX: usize = 64 * 1024;

/// Values that a setting accepts.
#[derive(Clone, Copy, Debug)]
enum Kind {
    /// `on` or `off`
    Bool,
    /// Name of UTF-8, of which only letters and digits count.
    Encoding,
    /// Any text.
    Text,
    /// Names of the only value, which is stored as the first of them.
    Fixed(&'static [&'static str]),
    /// Any of these values.
    Choice(&'static [&'static str]),
    /// Milliseconds, or a number with a unit.
    Duration,
    /// The same, or −1 for none. Only superusers may change it.
    LogDuration,
    TimeZone,
    SearchPath,
    /// The server determines the value.
    ReadOnly,
}

const ISOLATION_LEVELS: &[&str] = &[
    "read committed",
    "read uncommitted",
    "repeatable read",
    "serializable",
];

/// Setting with which the server signs the record log after each commit, in [`SIGNED_TREE_HEAD`].
pub(crate) const SIGN_TREE_HEAD: &str = "pyralog.sign_tree_head";
/// Setting that refuses functions with effects, so that a privileged session can evaluate the constraints of others.
pub(crate) const RESTRICTED: &str = "pyralog.restricted";
/// Setting with the time from which the log contains a statement.
const LOG_MIN_DURATION: &str = "log_min_duration_statement";

/// Settings in the spelling of `SHOW ALL`, with their defaults.
const KNOWN: &[(&str, &str, Kind)] = &[
    ("application_name", "", Kind::Text),
    ("block_size", "8192", Kind::ReadOnly),
    ("bytea_output", "hex", Kind::Fixed(&["hex"])),
    ("check_function_bodies", "on", Kind::Bool),
    ("client_encoding", "UTF8", Kind::Encoding),
    (
        "client_min_messages",
        "notice",
        Kind::Choice(&["debug", "log", "notice", "warning", "error"]),
    ),
    (
        "DateStyle",
        "ISO, MDY",
        Kind::Fixed(&["ISO, MDY", "iso", "iso,mdy", "iso, us"]),
    ),
    (
        "default_table_access_method",
        "heap",
        Kind::Fixed(&["heap"]),
    ),
    ("default_tablespace", "", Kind::Fixed(&[""])),
    ("default_toast_compression", "pglz", Kind::Fixed(&["pglz"])),
    ("default_transaction_deferrable", "off", Kind::Bool),
    (
        "default_transaction_isolation",
        "read committed",
        Kind::Choice(ISOLATION_LEVELS),
    ),
    ("default_transaction_read_only", "off", Kind::Bool),
    ("enable_bitmapscan", "on", Kind::Bool),
    ("enable_hashagg", "on", Kind::Bool),
    ("enable_hashjoin", "on", Kind::Bool),
    ("enable_indexonlyscan", "on", Kind::Bool),
    ("enable_indexscan", "on", Kind::Bool),
    ("enable_material", "on", Kind::Bool),
    ("enable_mergejoin", "on", Kind::Bool),
    ("enable_nestloop", "on", Kind::Bool),
    ("enable_seqscan", "on", Kind::Bool),
    ("enable_sort", "on", Kind::Bool),
    ("escape_string_warning", "on", Kind::Bool),
    ("extra_float_digits", "1", Kind::Choice(&["1", "2", "3"])),
    ("idle_in_transaction_session_timeout", "0", Kind::Duration),
    ("idle_session_timeout", "0", Kind::Duration),
    ("in_hot_standby", "off", Kind::ReadOnly),
    ("integer_datetimes", "on", Kind::ReadOnly),
    ("IntervalStyle", "postgres", Kind::Fixed(&["postgres"])),
    ("is_superuser", "on", Kind::ReadOnly),
    ("jit", "off", Kind::Bool),
    ("lc_collate", "C", Kind::ReadOnly),
    ("lc_ctype", "C", Kind::ReadOnly),
    ("lock_timeout", "0", Kind::Duration),
    (LOG_MIN_DURATION, "-1", Kind::LogDuration),
    ("log_statement", "none", Kind::Fixed(&["none"])),
    ("maintenance_work_mem", "64MB", Kind::Text),
    ("max_identifier_length", "63", Kind::ReadOnly),
    ("max_index_keys", "32", Kind::ReadOnly),
    (
        "password_encryption",
        "scram-sha-256",
        Kind::Fixed(&["scram-sha-256"]),
    ),
    (
        "plan_cache_mode",
        "auto",
        Kind::Choice(&["auto", "force_custom_plan", "force_generic_plan"]),
    ),
    (DISTRIBUTE, "auto", Kind::Choice(DISTRIBUTE_MODES)),
    (SETTING, "auto", Kind::Choice(ENGINES)),
    (RESTRICTED, "off", Kind::Bool),
    (SIGN_TREE_HEAD, "off", Kind::Bool),
    (SIGNED_TREE_HEAD, "", Kind::ReadOnly),
    ("quote_all_identifiers", "off", Kind::Fixed(&["off"])),
    ("role", "none", Kind::ReadOnly),
    ("row_security", "on", Kind::Bool),
    ("search_path", "\"$user\", public", Kind::SearchPath),
    ("server_encoding", "UTF8", Kind::ReadOnly),
    ("server_version", "15.0 (Pyralog)", Kind::ReadOnly),
    ("server_version_num", "150000", Kind::ReadOnly),
    ("session_authorization", "", Kind::ReadOnly),
    ("standard_conforming_strings", "on", Kind::Fixed(&["on"])),
    ("statement_timeout", "0", Kind::Duration),
    ("synchronize_seqscans", "on", Kind::Bool),
    // Each commit is synced, which is more than the other values ask for.
    (
        "synchronous_commit",
        "on",
        Kind::Choice(&["on", "off", "local", "remote_write", "remote_apply"]),
    ),
    ("TimeZone", "UTC", Kind::TimeZone),
    ("track_activities", "on", Kind::Fixed(&["on"])),
    ("work_mem", "4MB", Kind::Text),
    ("xmloption", "content", Kind::Fixed(&["content"])),
];

/// Role of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionRole {
    pub(crate) id: ObjectId,
    name: Arc<str>,
    is_superuser: bool,
}

impl SessionRole {
    pub(crate) fn name(&self) -> Arc<str> {
        Arc::clone(&self.name)
    }
}

impl From<&Role> for SessionRole {
    fn from(role: &Role) -> Self {
        Self {
            id: role.id,
            name: (&*role.name).into(),
            is_superuser: role.has(RoleAttribute::Superuser),
        }
    }
}

/// Values of all settings.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// Values other than the defaults, by the name in lower case.
    values: Arc<BTreeMap<String, String>>,
    /// Default of `log_min_duration_statement`, which the operator configures.
    log_min_duration: Arc<str>,
    /// Signature of the record log after the last commit.
    signed_tree_head: Arc<str>,
    /// Role that has logged in.
    login_role: SessionRole,
    /// Role of `SET SESSION AUTHORIZATION`.
    session_role: SessionRole,
    /// Role of `SET ROLE`.
    role: Option<SessionRole>,
    pub(crate) time_zone: TimeZone,
    pub(crate) search_path: Arc<SearchPath>,
}

/// Settings of a session, now and after the transaction. Both are copy-on-write.
#[derive(Clone, Debug)]
pub(crate) struct SessionSettings {
    pub(crate) current: Arc<Settings>,
    /// Without those of `SET LOCAL`.
    after_commit: Arc<Settings>,
}

impl SessionSettings {
    /// Creates the settings of a new session. The log has statements that take at least
    /// `log_min_duration`, or none.
    pub(crate) fn new(role: SessionRole, log_min_duration: Option<Duration>) -> Self {
        let log_min_duration = log_min_duration.map_or("-1".to_owned(), |duration| {
            format_duration(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
        });
        Self::with_defaults(role, log_min_duration.into())
    }

    /// Sets the signature of the record log, between two transactions.
    pub(crate) fn set_signed_tree_head(&mut self, signed: String) {
        let signed: Arc<str> = signed.into();
        Arc::make_mut(&mut self.after_commit).signed_tree_head = Arc::clone(&signed);
        Arc::make_mut(&mut self.current).signed_tree_head = signed;
    }

    fn with_defaults(role: SessionRole, log_min_duration: Arc<str>) -> Self {
        let mut settings = Settings {
            values: Arc::default(),
            log_min_duration,
            signed_tree_head: Arc::default(),
            login_role: role.clone(),
            session_role: role,
            role: None,
            time_zone: TimeZone::UTC,
            search_path: Arc::new(SearchPath::default().with_temporary()),
        };
        settings.search_path = Arc::new(settings.to_search_path("\"$user\", public"));
        Self::from_settings(settings)
    }

    fn from_settings(settings: Settings) -> Self {
        let settings = Arc::new(settings);
        Self {
            current: Arc::clone(&settings),
            after_commit: settings,
        }
    }

    /// Changes a setting, or sets its default. `catalog` has the roles.
    pub(crate) fn set(
        &mut self,
        name: &str,
        value: Option<&str>,
        is_local: bool,
        catalog: &Catalog,
    ) -> Result<(), SqlError> {
        Arc::make_mut(&mut self.current).set(name, value, catalog)?;
        if !is_local {
            Arc::make_mut(&mut self.after_commit).set(name, value, catalog)?;
        }
        Ok(())
    }

    /// Applies a setting of `ALTER ROLE … SET`, whose permission was checked then.
    pub(crate) fn set_of_role(
        &mut self,
        name: &str,
        value: &str,
        catalog: &Catalog,
    ) -> Result<(), SqlError> {
        Arc::make_mut(&mut self.current).apply(name, Some(value), catalog)?;
        Arc::make_mut(&mut self.after_commit).apply(name, Some(value), catalog)
    }

    fn new_session(&self) -> Self {
        let log_min_duration = Arc::clone(&self.current.log_min_duration);
        Self::with_defaults(self.current.login_role.clone(), log_min_duration)
    }

    /// Sets all settings to their defaults, except the roles.
    pub(crate) fn reset_all(&mut self) {
        let mut settings = Arc::unwrap_or_clone(self.new_session().current);
        settings.session_role = self.current.session_role.clone();
        settings.role.clone_from(&self.current.role);
        settings.update_search_path();
        *self = Self::from_settings(settings);
    }

    /// Returns to the state of a new session: `DISCARD ALL`.
    pub(crate) fn discard_all(&mut self) {
        *self = self.new_session();
    }

    /// Ends those of `SET LOCAL`.
    pub(crate) fn end_transaction(&mut self) {
        self.current = Arc::clone(&self.after_commit);
    }
}

impl Settings {
    /// Returns the value of a setting as `SHOW` does.
    pub(crate) fn get(&self, name: &str) -> Option<Cow<'_, str>> {
        match name {
            _ if name.eq_ignore_ascii_case("session_authorization") => {
                return Some(Cow::Borrowed(&self.session_role.name));
            }
            _ if name.eq_ignore_ascii_case("role") => {
                let role = self.role.as_ref();
                return Some(Cow::Borrowed(role.map_or("none", |role| &role.name)));
            }
            SIGNED_TREE_HEAD => return Some(Cow::Borrowed(&self.signed_tree_head)),
            _ if name.eq_ignore_ascii_case("is_superuser") => {
                let is_superuser = self.current_role().is_superuser;
                return Some(Cow::Borrowed(if is_superuser { "on" } else { "off" }));
            }
            _ => {}
        }
        // The protocol asks for several settings after each statement.
        let is_lower = !name.bytes().any(|byte| byte.is_ascii_uppercase());
        let value = if is_lower {
            self.values.get(name)
        } else {
            self.values.get(&name.to_ascii_lowercase())
        };
        if let Some(value) = value {
            return Some(Cow::Borrowed(value));
        }
        find(name).map(|(name, default, _)| match *name {
            LOG_MIN_DURATION => Cow::Borrowed(&*self.log_min_duration),
            _ => Cow::Borrowed(*default),
        })
    }

    /// Returns the names and values of all settings.
    pub(crate) fn all(&self) -> Vec<(&'static str, String)> {
        let names = KNOWN.iter().map(|(name, ..)| *name);
        names
            .map(|name| (name, self.get(name).unwrap_or_default().into_owned()))
            .collect()
    }

    /// Reports whether the session has enabled a setting whose default is `off`.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.get_override(name) == Some("on")
    }

    /// Returns a setting if the session has set it. The name must be in lower case.
    pub(crate) fn get_override(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Returns a timeout; `None` if it is zero.
    pub(crate) fn timeout(&self, name: &str) -> Option<Duration> {
        let value = self.values.get(name)?;
        let millis = parse_duration(value)?;
        (millis > 0).then(|| Duration::from_millis(millis))
    }

    /// Returns the time from which the log contains a statement; `None` if it contains none.
    pub(crate) fn log_min_duration(&self) -> Option<Duration> {
        let own = self.values.get(LOG_MIN_DURATION);
        let value = own.map_or(&*self.log_min_duration, String::as_str);
        parse_duration(value).map(Duration::from_millis)
    }

    /// Returns the role whose privileges count.
    pub(crate) fn current_role(&self) -> &SessionRole {
        self.role.as_ref().unwrap_or(&self.session_role)
    }

    /// Returns the role of `SET SESSION AUTHORIZATION`, or that of the login.
    pub(crate) fn session_role(&self) -> &SessionRole {
        &self.session_role
    }

    /// Executes `SET ROLE`.
    fn set_role(&mut self, name: Option<&str>, catalog: &Catalog) -> Result<(), SqlError> {
        self.role = match name.filter(|name| *name != "none") {
            None => None,
            Some(name) => {
                let role = find_role(name, catalog)?;
                if !catalog.is_member(self.session_role.id, role.id) {
                    let message = format!("permission denied to set role \"{name}\"");
                    return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
                }
                Some(role)
            }
        };
        self.update_search_path();
        Ok(())
    }

    /// Executes `SET SESSION AUTHORIZATION`.
    fn set_session_role(&mut self, name: Option<&str>, catalog: &Catalog) -> Result<(), SqlError> {
        let role = match name {
            None => self.login_role.clone(),
            Some(name) => find_role(name, catalog)?,
        };
        let login = self.login_role.id;
        if role.id != login && !catalog.is_superuser(login) {
            let message = "permission denied to set session authorization";
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        (self.session_role, self.role) = (role, None);
        self.update_search_path();
        Ok(())
    }

    /// Replaces `"$user"` by the current role.
    fn update_search_path(&mut self) {
        let path = self.get("search_path").unwrap_or_default().into_owned();
        self.search_path = Arc::new(self.to_search_path(&path));
    }

    /// Returns the text of values for a setting, if it accepts them.
    pub(crate) fn check(
        &self,
        name: &str,
        values: &[String],
        catalog: &Catalog,
    ) -> Result<String, SqlError> {
        let mut settings = self.clone();
        settings.set(name, Some(&setting_text(name, values)), catalog)?;
        Ok(settings.get(name).unwrap_or_default().into_owned())
    }

    fn set(&mut self, name: &str, value: Option<&str>, catalog: &Catalog) -> Result<(), SqlError> {
        let is_restricted = matches!(find(name), Some((_, _, Kind::LogDuration)));
        if is_restricted && !self.current_role().is_superuser {
            let message = format!("permission denied to set parameter \"{name}\"");
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        self.apply(name, value, catalog)
    }

    /// Changes a setting without a check of the permission.
    fn apply(
        &mut self,
        name: &str,
        value: Option<&str>,
        catalog: &Catalog,
    ) -> Result<(), SqlError> {
        let lower = name.to_ascii_lowercase();
        match lower.as_str() {
            "role" => return self.set_role(value, catalog),
            "session_authorization" => return self.set_session_role(value, catalog),
            _ => {}
        }
        let Some((_, default, kind)) = find(&lower) else {
            // Names with a dot belong to applications.
            if !lower.contains('.') {
                let message = format!("unrecognized configuration parameter \"{name}\"");
                return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
            }
            return self.store(lower, value.map(str::to_owned));
        };
        let accepted = kind.accept(value.unwrap_or(default));
        let Some(accepted) = accepted else {
            return Err(refuse(name, value.unwrap_or(default), *kind));
        };
        match kind {
            Kind::TimeZone => {
                self.time_zone = TimeZone::find(&accepted).expect("it was found before");
            }
            Kind::SearchPath => self.search_path = Arc::new(self.to_search_path(&accepted)),
            _ => {}
        }
        self.store(lower, value.map(|_| accepted))
    }

    fn store(&mut self, name: String, value: Option<String>) -> Result<(), SqlError> {
        let values = Arc::make_mut(&mut self.values);
        let Some(value) = value else {
            values.remove(&name);
            return Ok(());
        };
        let others = values.iter().filter(|(other, _)| **other != name);
        let bytes: usize = others.map(|(name, value)| name.len() + value.len()).sum();
        if bytes + name.len() + value.len() > BYTES_MAX {
            let message = format!("the settings of a session have at most {BYTES_MAX} bytes");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        values.insert(name, value);
        Ok(())
    }

    /// Returns the schemas of a search path, in which `"$user"` means the one of the user.
    fn to_search_path(&self, value: &str) -> SearchPath {
        let names = split_names(value).into_iter().filter_map(|name| {
            let user = &*self.current_role().name;
            let name = if name == "$user" { user } else { &name };
            Name::truncated(name).ok()
        });
        SearchPath::new(names.collect()).with_temporary()
    }
}

fn find_role(name: &str, catalog: &Catalog) -> Result<SessionRole, SqlError> {
    let role = catalog
        .find_role(name)
        .map(|role| SessionRole::from(&**role));
    role.ok_or_else(|| {
        let message = format!("role \"{name}\" does not exist");
        SqlError::new(SqlState::INVALID_PARAMETER, message)
    })
}

/// Settings that show the modes of the current transaction.
pub(crate) const MODE_SETTINGS: [&str; 3] = [
    "transaction_deferrable",
    "transaction_isolation",
    "transaction_read_only",
];

/// Returns the value of one of [`MODE_SETTINGS`].
pub(crate) fn mode_setting(modes: TransactionModes, name: &str) -> Option<&'static str> {
    let switch = |mode| if mode == Some(true) { "on" } else { "off" };
    Some(match name {
        "transaction_deferrable" => switch(modes.is_deferrable),
        "transaction_isolation" => modes
            .isolation
            .map_or("read committed", IsolationLevel::name),
        "transaction_read_only" => switch(modes.is_read_only),
        _ => return None,
    })
}

/// Returns the mode that a new value of one of [`MODE_SETTINGS`] means.
pub(crate) fn parse_mode(
    name: &str,
    value: Option<&str>,
) -> Result<Option<TransactionModes>, SqlError> {
    if !MODE_SETTINGS.contains(&name) {
        return Ok(None);
    }
    let mut modes = TransactionModes::default();
    let value = value.unwrap_or_default();
    let is_on = Kind::Bool.accept(value).map(|value| value == "on");
    let is_valid = match name {
        "transaction_isolation" => {
            let known = Kind::Choice(ISOLATION_LEVELS).accept(value);
            modes.isolation = known.map(|level| {
                IsolationLevel::from_name(&level).unwrap_or(IsolationLevel::ReadCommitted)
            });
            modes.isolation.is_some()
        }
        "transaction_read_only" => {
            modes.is_read_only = is_on;
            is_on.is_some()
        }
        _ => {
            modes.is_deferrable = is_on;
            is_on.is_some()
        }
    };
    if is_valid {
        Ok(Some(modes))
    } else {
        Err(refuse(name, value, Kind::Bool))
    }
}

/// Returns the values of `SET` as one text.
pub(crate) fn setting_text(name: &str, values: &[String]) -> String {
    if name != "search_path" {
        return values.join(", ");
    }
    let values = values.iter().map(|value| quote(value));
    values.collect::<Vec<_>>().join(", ")
}

/// Quotes a name if it would be read as another one.
fn quote(name: &str) -> String {
    let is_plain = |next: char| next.is_ascii_lowercase() || next == '_' || next.is_ascii_digit();
    if !name.is_empty() && name.chars().all(is_plain) {
        return name.to_owned();
    }
    format!("\"{}\"", name.replace('"', ""))
}

fn find(lower: &str) -> Option<&'static (&'static str, &'static str, Kind)> {
    KNOWN
        .iter()
        .find(|(name, ..)| name.eq_ignore_ascii_case(lower))
}

/// Returns the canonical spelling of a setting, such as `DateStyle`.
pub(crate) fn canonical_name(name: &str) -> &str {
    find(name).map_or(name, |(known, ..)| known)
}

fn refuse(name: &str, value: &str, kind: Kind) -> SqlError {
    if matches!(kind, Kind::ReadOnly) {
        let message = format!("parameter \"{name}\" cannot be changed");
        return SqlError::new(SqlState::RUNTIME_PARAMETER, message);
    }
    let message = format!("invalid value for parameter \"{name}\": \"{value}\"");
    let error = SqlError::new(SqlState::INVALID_PARAMETER, message);
    match kind {
        Kind::Fixed([only, ..]) => error.with_hint(format!("The only value is \"{only}\".")),
        Kind::Choice(values) => {
            error.with_hint(format!("Available values: {}.", values.join(", ")))
        }
        Kind::Duration | Kind::LogDuration => {
            error.with_hint("Valid units are \"ms\", \"s\", \"min\", \"h\" and \"d\".")
        }
        _ => error,
    }
}

impl Kind {
    /// Returns the canonical form of a value; `None` if the setting does not accept it.
    fn accept(self, value: &str) -> Option<String> {
        let equals = |other: &&&str| other.eq_ignore_ascii_case(value.trim());
        match self {
            Self::Text | Self::SearchPath => Some(value.to_owned()),
            Self::Bool => {
                let on = ["on", "true", "yes", "1", "t"].iter().any(|on| equals(&on));
                let off = ["off", "false", "no", "0", "f"]
                    .iter()
                    .any(|off| equals(&off));
                (on || off).then(|| if on { "on" } else { "off" }.to_owned())
            }
            Self::Encoding => {
                let name = value.chars().filter(char::is_ascii_alphanumeric);
                let name = name.collect::<String>().to_ascii_lowercase();
                let is_utf8 = matches!(name.as_str(), "utf8" | "unicode" | "sqlascii");
                is_utf8.then(|| "UTF8".to_owned())
            }
            Self::Fixed(values) => {
                let found = values.iter().any(|other| equals(&other));
                found.then(|| values[0].to_owned())
            }
            Self::Choice(values) => {
                let found = values.iter().find(equals);
                found.map(|found| (*found).to_owned())
            }
            Self::LogDuration if value.trim() == "-1" => Some("-1".to_owned()),
            Self::Duration | Self::LogDuration => parse_duration(value).map(format_duration),
            Self::TimeZone => TimeZone::find(value).map(|zone| zone.to_string()),
            Self::ReadOnly => None,
        }
    }
}

/// Milliseconds of the units of time, from the largest.
const UNITS: [(&str, u64); 5] = [
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("min", 60_000),
    ("s", 1_000),
    ("ms", 1),
];

fn parse_duration(value: &str) -> Option<u64> {
    let value = value.trim();
    let end = value.find(|next: char| !next.is_ascii_digit());
    let (number, unit) = value.split_at(end.unwrap_or(value.len()));
    let factor = match unit.trim() {
        "" => 1,
        unit => UNITS.iter().find(|(name, _)| *name == unit)?.1,
    };
    let millis = number.parse::<u64>().ok()?.checked_mul(factor)?;
    // The maximum of PostgreSQL.
    (millis <= 2_147_483_647).then_some(millis)
}

fn format_duration(millis: u64) -> String {
    let unit = UNITS
        .iter()
        .find(|(_, factor)| millis.is_multiple_of(*factor));
    match unit {
        Some((unit, factor)) if millis > 0 => format!("{}{unit}", millis / factor),
        _ => "0".to_owned(),
    }
}

/// Splits a list of identifiers; those in quotes keep their case.
fn split_names(list: &str) -> Vec<String> {
    let mut names = vec![String::new()];
    let mut is_quoted = false;
    for next in list.chars() {
        let name = names.last_mut().expect("there is always a name");
        match next {
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => names.push(String::new()),
            next if is_quoted => name.push(next),
            next if next.is_whitespace() => {}
            next => name.extend(next.to_lowercase()),
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings_of(name: &str) -> SessionSettings {
        let role = Role::new(ObjectId::FIRST_USER, Name::new(name).unwrap());
        SessionSettings::new(SessionRole::from(&role), None)
    }

    #[test]
    fn settings_are_copied_only_on_write() {
        let mut settings = settings_of("alice");
        let reported = Arc::clone(&settings.current);
        settings.end_transaction();
        assert!(Arc::ptr_eq(&reported, &settings.current));
        settings
            .set("TimeZone", Some("Europe/Paris"), false, &Catalog::new())
            .unwrap();
        assert!(!Arc::ptr_eq(&reported, &settings.current));
        assert_eq!(reported.get("TimeZone").as_deref(), Some("UTC"));
    }

    #[test]
    fn durations_have_the_largest_unit() {
        for (input, output) in [
            ("0", "0"),
            ("1500", "1500ms"),
            ("90000", "90s"),
            ("2 min", "2min"),
            ("24h", "1d"),
        ] {
            assert_eq!(Kind::Duration.accept(input).as_deref(), Some(output));
        }
        for wrong in ["", "-1", "1 week", "99999999999999999999", "30d"] {
            assert_eq!(Kind::Duration.accept(wrong), None);
        }
    }

    #[test]
    fn local_settings_end_with_the_transaction() {
        let mut settings = settings_of("alice");
        settings
            .set("statement_timeout", Some("5s"), false, &Catalog::new())
            .unwrap();
        settings
            .set("Statement_Timeout", Some("1s"), true, &Catalog::new())
            .unwrap();
        let timeout = |settings: &SessionSettings| settings.current.timeout("statement_timeout");
        assert_eq!(timeout(&settings), Some(Duration::from_secs(1)));
        settings.end_transaction();
        assert_eq!(timeout(&settings), Some(Duration::from_secs(5)));
        settings
            .set("statement_timeout", None, false, &Catalog::new())
            .unwrap();
        assert_eq!(timeout(&settings), None);
    }

    #[test]
    fn search_path_contains_the_schema_of_the_user() {
        let mut settings = settings_of("alice");
        let names = |settings: &SessionSettings| {
            let path = &settings.current.search_path;
            path.schemas()
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
        };
        assert_eq!(names(&settings), ["alice", "public"]);
        settings
            .set(
                "search_path",
                Some("App, \"My Schema\""),
                false,
                &Catalog::new(),
            )
            .unwrap();
        assert_eq!(names(&settings), ["app", "My Schema"]);
    }

    #[test]
    fn settings_that_would_have_no_effect_are_refused() {
        let mut settings = settings_of("alice");
        for (name, value, code) in [
            ("IntervalStyle", "iso_8601", "22023"),
            ("standard_conforming_strings", "off", "22023"),
            ("server_version", "16", "55P02"),
            ("no_such_setting", "1", "42704"),
        ] {
            let error = settings
                .set(name, Some(value), false, &Catalog::new())
                .unwrap_err();
            assert_eq!(error.state().code(), code, "{name}");
        }
        settings
            .set("app.tenant", Some("7"), false, &Catalog::new())
            .unwrap();
        assert_eq!(settings.current.get("app.tenant").as_deref(), Some("7"));
    }

    #[test]
    fn only_superusers_change_the_log_of_slow_statements() {
        let mut settings = settings_of("alice");
        let catalog = Catalog::new();
        let error = settings.set(LOG_MIN_DURATION, Some("0"), false, &catalog);
        assert_eq!(error.unwrap_err().state().code(), "42501");
        // ALTER ROLE … SET by a superuser.
        settings
            .set_of_role(LOG_MIN_DURATION, "2s", &catalog)
            .unwrap();
        let min = |settings: &SessionSettings| settings.current.log_min_duration();
        assert_eq!(min(&settings), Some(Duration::from_secs(2)));

        let superuser = SessionRole {
            id: ObjectId::SUPERUSER,
            name: "postgres".into(),
            is_superuser: true,
        };
        let mut settings = SessionSettings::new(superuser, Some(Duration::from_millis(250)));
        let shown = |settings: &SessionSettings| {
            let value = settings.current.get("Log_Min_Duration_Statement");
            value.unwrap().into_owned()
        };
        assert_eq!(shown(&settings), "250ms");
        settings
            .set(LOG_MIN_DURATION, Some("-1"), false, &catalog)
            .unwrap();
        assert_eq!((min(&settings), shown(&settings)), (None, "-1".to_owned()));
        settings.reset_all();
        assert_eq!(min(&settings), Some(Duration::from_millis(250)));
    }
}
