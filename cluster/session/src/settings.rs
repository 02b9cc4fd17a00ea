//! Settings of a session: `SET`, `SHOW` and `set_config`.
//!
//! A setting has its effect or is refused. The exception is a list of tuning settings, which are
//! validated and ignored. `settings/definitions.txt` has all lists.

mod definition;
mod number;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use pyralog_pgwire::session::SIGNED_TREE_HEAD;
use pyralog_sql::catalog::{Catalog, Name, ObjectId, Role, RoleAttribute, SearchPath};
use pyralog_sql::expression::{quote_identifier, split_identifiers};
use pyralog_sql::{IsolationLevel, SettingInfo, TransactionModes};
use pyralog_types::{SqlError, SqlState, TimeZone};

use self::definition::{Definition, Kind, Permission, check_custom_name, unknown_setting};
use self::number::NumberType;

/// Maximum length of all settings of a session. Too low: nobody notices. Too high: clients can fill
/// the memory.
const BYTES_MAX: usize = 64 * 1024;

/// Setting with which the server signs the record log after each commit, in [`SIGNED_TREE_HEAD`].
pub(crate) const SIGN_TREE_HEAD: &str = "pyralog.sign_tree_head";
/// Setting that refuses functions with effects, so that a privileged session can evaluate the constraints of others.
pub(crate) const RESTRICTED: &str = "pyralog.restricted";
/// Setting with the time from which the log contains a statement.
const LOG_MIN_DURATION: &str = "log_min_duration_statement";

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

/// Value of a setting at the start of a session.
#[derive(Clone, Debug)]
struct InitialValue {
    value: String,
    /// Origin, as in `pg_settings.source`.
    source: &'static str,
}

/// Values of all settings.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// Values that the session has set, by the name in lower case.
    values: Arc<BTreeMap<String, String>>,
    /// Values with which the session began, and to which `RESET` returns.
    initial: Arc<BTreeMap<String, InitialValue>>,
    /// Role with which the session began.
    initial_role: Option<SessionRole>,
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
        let mut settings = Settings {
            values: Arc::default(),
            initial: Arc::default(),
            initial_role: None,
            signed_tree_head: Arc::default(),
            login_role: role.clone(),
            session_role: role,
            role: None,
            time_zone: TimeZone::UTC,
            search_path: Arc::default(),
        };
        let millis = log_min_duration.map(|duration| duration.as_millis().to_string());
        // No statement lasts longer than the maximum of the setting.
        if let Some(Ok(value)) =
            millis.map(|millis| NumberType::MILLISECONDS.accept(LOG_MIN_DURATION, &millis))
        {
            let source = "configuration file";
            settings.initial =
                Arc::new([(LOG_MIN_DURATION.to_owned(), InitialValue { value, source })].into());
        }
        settings.update_search_path();
        Self::from_settings(settings)
    }

    /// Estimates the memory that a clone keeps after later changes.
    pub(crate) fn bytes(&self) -> usize {
        const ENTRY_BYTES: usize = 128;
        let bytes = |settings: &Settings| {
            let texts: usize = settings
                .values
                .iter()
                .map(|(name, value)| name.len() + value.len())
                .sum();
            size_of::<Settings>()
                + texts
                + ENTRY_BYTES * (settings.values.len() + settings.search_path.schemas().len())
        };
        bytes(&self.current) + bytes(&self.after_commit)
    }

    /// Makes the values that were set so far those to which `RESET` returns.
    pub(crate) fn keep_as_initial(&mut self, source: &'static str) {
        let mut settings = Settings::clone(&self.current);
        let values = Arc::unwrap_or_clone(std::mem::take(&mut settings.values));
        let values = values
            .into_iter()
            .map(|(name, value)| (name, InitialValue { value, source }));
        Arc::make_mut(&mut settings.initial).extend(values);
        settings.initial_role.clone_from(&settings.role);
        *self = Self::from_settings(settings);
    }

    /// Sets the signature of the record log, between two transactions.
    pub(crate) fn set_signed_tree_head(&mut self, signed: String) {
        let signed: Arc<str> = signed.into();
        Arc::make_mut(&mut self.after_commit).signed_tree_head = Arc::clone(&signed);
        Arc::make_mut(&mut self.current).signed_tree_head = signed;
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
            Arc::make_mut(&mut self.after_commit).apply(name, value, catalog)?;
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

    /// Returns all settings to their initial values, except the roles.
    pub(crate) fn reset_all(&mut self) {
        for settings in [&mut self.current, &mut self.after_commit].map(Arc::make_mut) {
            let before = settings.clone();
            settings.values = Arc::default();
            settings.keep_custom_names(&before);
            settings.update_search_path();
            settings.update_time_zone();
        }
    }

    /// Returns to the state of a new session: `DISCARD ALL`.
    pub(crate) fn discard_all(&mut self) {
        for settings in [&mut self.current, &mut self.after_commit].map(Arc::make_mut) {
            settings.session_role = settings.login_role.clone();
            settings.role.clone_from(&settings.initial_role);
        }
        self.reset_all();
    }

    /// Takes back the changes since an earlier state.
    pub(crate) fn roll_back_to(&mut self, earlier: Self) {
        let later = std::mem::replace(self, earlier).current;
        for settings in [&mut self.current, &mut self.after_commit] {
            if !Arc::ptr_eq(&settings.values, &later.values) {
                Arc::make_mut(settings).keep_custom_names(&later);
            }
        }
    }

    /// Ends those of `SET LOCAL`.
    pub(crate) fn end_transaction(&mut self) {
        if !Arc::ptr_eq(&self.current.values, &self.after_commit.values) {
            Arc::make_mut(&mut self.after_commit).keep_custom_names(&self.current);
        }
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
        let lower = name.to_ascii_lowercase();
        self.get_override(&lower)
            .or_else(|| Some(Definition::find(&lower)?.default.as_str()))
            .map(Cow::Borrowed)
    }

    /// Returns the rows of `pg_settings` in a transaction with these modes.
    pub(crate) fn describe(&self, modes: TransactionModes) -> Vec<SettingInfo> {
        let describe = |definition: &Definition| {
            let lower = definition.name.to_ascii_lowercase();
            let initial = self.initial.get(&lower);
            let reset_value = initial.map_or(&definition.default, |initial| &initial.value);
            if let Some(mode) = mode_setting(modes, &lower) {
                return definition.describe(mode, reset_value, "override");
            }
            let source = if self.values.contains_key(&lower) {
                "session"
            } else {
                initial.map_or("default", |initial| initial.source)
            };
            definition.describe(&self.get(&lower).unwrap_or_default(), reset_value, source)
        };
        Definition::listed().map(describe).collect()
    }

    /// Returns the value of a setting, or of a mode of the transaction.
    pub(crate) fn show(&self, name: &str, modes: TransactionModes) -> Result<String, SqlError> {
        mode_setting(modes, &name.to_ascii_lowercase())
            .map(Cow::Borrowed)
            .or_else(|| self.get(name))
            .map(Cow::into_owned)
            .ok_or_else(|| unknown_setting(name))
    }

    /// Reports whether the session has enabled a setting whose default is `off`.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.get_override(name) == Some("on")
    }

    /// Returns a setting if the session has set it. The name must be in lower case.
    pub(crate) fn get_override(&self, name: &str) -> Option<&str> {
        self.values
            .get(name)
            .or_else(|| Some(&self.initial.get(name)?.value))
            .map(String::as_str)
    }

    /// Returns a timeout; `None` if it is zero.
    pub(crate) fn timeout(&self, name: &str) -> Option<Duration> {
        self.duration(name).filter(|duration| !duration.is_zero())
    }

    /// Returns a duration; `None` if it is not set, or negative.
    fn duration(&self, name: &str) -> Option<Duration> {
        let millis = NumberType::MILLISECONDS.parse(self.get_override(name)?)?;
        Some(Duration::try_from_secs_f64(millis).ok()? / 1_000)
    }

    /// Returns the time from which the log contains a statement; `None` if it contains none.
    pub(crate) fn log_min_duration(&self) -> Option<Duration> {
        self.duration(LOG_MIN_DURATION)
    }

    /// Returns the role whose privileges count.
    pub(crate) fn current_role(&self) -> &SessionRole {
        self.role.as_ref().unwrap_or(&self.session_role)
    }

    /// Returns the role of `SET SESSION AUTHORIZATION`, or that of the login.
    pub(crate) fn session_role(&self) -> &SessionRole {
        &self.session_role
    }

    /// Returns the role that has logged in, which no statement changes.
    pub(crate) fn login_role(&self) -> &SessionRole {
        &self.login_role
    }

    /// Executes `SET ROLE`.
    fn set_role(&mut self, name: Option<&str>, catalog: &Catalog) -> Result<(), SqlError> {
        self.role = match name {
            None => self.initial_role.clone(),
            Some("none") => None,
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
        self.session_role = role;
        self.role = self.initial_role.clone().filter(|_| name.is_none());
        self.update_search_path();
        Ok(())
    }

    /// Replaces `"$user"` by the current role.
    fn update_search_path(&mut self) {
        let path = self.get("search_path").unwrap_or_default().into_owned();
        self.search_path = Arc::new(self.to_search_path(&path));
    }

    fn update_time_zone(&mut self) {
        let zone = self
            .get_override("timezone")
            .and_then(TimeZone::from_setting);
        self.time_zone = zone.unwrap_or(TimeZone::UTC);
    }

    /// Adds the settings of applications that only another state has. Once set, they exist until the
    /// session ends, and are empty without a value.
    fn keep_custom_names(&mut self, other: &Self) {
        for name in other.values.keys() {
            if self.get(name).is_none() {
                Arc::make_mut(&mut self.values).insert(name.clone(), String::new());
            }
        }
    }

    /// Returns the text of values for a setting, if it accepts them.
    pub(crate) fn check(
        &self,
        name: &str,
        values: &[String],
        catalog: &Catalog,
    ) -> Result<String, SqlError> {
        let text = setting_text(name, values)?;
        self.clone().set(name, Some(&text), catalog)?;
        Ok(text)
    }

    fn set(&mut self, name: &str, value: Option<&str>, catalog: &Catalog) -> Result<(), SqlError> {
        self.check_privilege(name, catalog)?;
        self.apply(name, value, catalog)
    }

    /// Checks that the current role may change a setting.
    pub(crate) fn check_privilege(&self, name: &str, catalog: &Catalog) -> Result<(), SqlError> {
        match Definition::find(&name.to_ascii_lowercase()).map(|found| found.permission) {
            Some(Permission::Superuser) if !catalog.is_superuser(self.current_role().id) => {
                let message = format!("permission denied to set parameter \"{name}\"");
                Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
            }
            Some(Permission::Nobody) => {
                let message = format!("parameter \"{name}\" cannot be changed");
                Err(SqlError::new(SqlState::RUNTIME_PARAMETER, message))
            }
            _ => Ok(()),
        }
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
            mode if MODE_SETTINGS.contains(&mode) => {
                let error = SqlError::unsupported(format!("changing {mode} in this way"));
                return Err(error.with_hint("Use SET TRANSACTION."));
            }
            _ => {}
        }
        let Some(definition) = Definition::find(&lower) else {
            check_custom_name(name)?;
            let value = value.or((!self.initial.contains_key(&lower)).then_some(""));
            return self.store(lower, value.map(str::to_owned));
        };
        self.store(
            lower,
            value.map(|value| definition.accept(value)).transpose()?,
        )?;
        match definition.kind {
            Kind::TimeZone => self.update_time_zone(),
            Kind::SearchPath => self.update_search_path(),
            _ => {}
        }
        Ok(())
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
        let names = split_identifiers(value, ',')
            .into_iter()
            .flatten()
            .filter_map(|name| {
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
const MODE_SETTINGS: [&str; 3] = [
    "transaction_deferrable",
    "transaction_isolation",
    "transaction_read_only",
];

/// Returns the value of one of [`MODE_SETTINGS`].
fn mode_setting(modes: TransactionModes, name: &str) -> Option<&'static str> {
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
    let definition = Definition::find(name).filter(|_| MODE_SETTINGS.contains(&name));
    let Some((definition, value)) = definition.zip(value) else {
        return Ok(None);
    };
    let value = definition.accept(value)?;
    let mut modes = TransactionModes::default();
    match name {
        "transaction_isolation" => {
            modes.isolation =
                IsolationLevel::from_name(&value).or(Some(IsolationLevel::ReadCommitted));
        }
        "transaction_read_only" => modes.is_read_only = Some(value == "on"),
        _ => modes.is_deferrable = Some(value == "on"),
    }
    Ok(Some(modes))
}

/// Returns the values of `SET` as one text.
pub(crate) fn setting_text(name: &str, values: &[String]) -> Result<String, SqlError> {
    match (canonical_name(name), values) {
        ("search_path", _) => {
            let names: Vec<_> = values.iter().map(|value| quote_identifier(value)).collect();
            Ok(names.join(", "))
        }
        ("DateStyle", _) | (_, [_]) => Ok(values.join(", ")),
        _ => Err(SqlError::parameter(format!(
            "SET {name} takes only one argument"
        ))),
    }
}

/// Returns the canonical spelling of a setting, such as `DateStyle`.
pub(crate) fn canonical_name(name: &str) -> &str {
    Definition::find(&name.to_ascii_lowercase()).map_or(name, |definition| definition.name)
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
            assert_eq!(NumberType::MILLISECONDS.accept("", input).unwrap(), output);
        }
        for wrong in ["", "-1", "1 week", "99999999999999999999", "30d"] {
            assert!(NumberType::MILLISECONDS.accept("", wrong).is_err());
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
            ("IntervalStyle", "iso_8601", "0A000"),
            ("standard_conforming_strings", "off", "0A000"),
            ("TimeZone", "200", "22023"),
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
