//! The merged configuration, with the origin of each value.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::error::{ConfigError, ConfigErrors};
use crate::error_kind::ConfigErrorKind;
use crate::origin::Origin;
use crate::rules;
use crate::settings::Settings;
use crate::table::{Setting, all_settings, find_setting};

/// Distance between the ports of two instances on one machine. Too low, less than the
/// distance between default ports: instances use each other's ports. Too high: fewer
/// instances fit below the highest port.
pub const PORTS_PER_INSTANCE: u16 = 10;

/// Validated settings, each with its origin. See the [crate].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedConfig {
    settings: Settings,
    /// Origins of the settings that are not at their default.
    origins: BTreeMap<&'static str, Origin>,
}

/// A setting with its value and origin, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<'l> {
    /// Key, such as `rpc.listen`.
    pub key: &'static str,
    /// Value in the syntax of `--set`.
    pub value: String,
    /// Origin of the value.
    pub origin: &'l Origin,
}

impl LoadedConfig {
    pub(crate) fn new(settings: Settings, origins: BTreeMap<&'static str, Origin>) -> Self {
        Self { settings, origins }
    }

    /// Returns the settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the settings without their origins.
    pub fn into_settings(self) -> Settings {
        self.settings
    }

    /// Returns the origin of a setting, or `None` if there is no such key.
    pub fn origin(&self, key: &str) -> Option<&Origin> {
        find_setting(key).map(|setting| self.origin_of(setting))
    }

    /// Returns all settings in the order of the file.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        all_settings().map(|setting| self.entry_of(setting))
    }

    /// Returns the setting of this key.
    pub fn entry(&self, key: &str) -> Option<Entry<'_>> {
        find_setting(key).map(|setting| self.entry_of(setting))
    }

    /// Makes the paths from the configuration file relative to its directory. Other paths stay relative to the
    /// working directory.
    pub fn resolve_paths(&mut self, dir: &std::path::Path) {
        let Settings {
            database,
            mirror,
            multisite,
            ..
        } = &mut self.settings;
        for (key, path) in [
            ("database.password_file", &mut database.password_file),
            ("database.tls_cert", &mut database.tls_cert),
            ("database.tls_key", &mut database.tls_key),
            ("mirror.password_file", &mut mirror.password_file),
            ("multisite.password_file", &mut multisite.password_file),
        ] {
            if let (Some(Origin::File { .. }), Some(path)) = (self.origins.get(key), &mut path.0) {
                *path = dir.join(&*path);
            }
        }
    }

    /// Offsets all ports that are not set explicitly, so that several nodes run on one
    /// machine. Instance 0 keeps the defaults. Call it once.
    pub fn offset_ports(&mut self, instance: u16) -> Result<(), ConfigErrors> {
        let offset = u32::from(instance) * u32::from(PORTS_PER_INSTANCE);
        let mut found = Vec::new();
        let mut moved = self.clone();
        moved.move_listeners(&Origin::Instance, |setting, port| {
            // Port 0 selects a free port, which cannot conflict.
            if port == 0 || instance == 0 {
                return None;
            }
            let moved = u16::try_from(u32::from(port) + offset);
            moved
                .map_err(|_| {
                    let problem = ConfigErrorKind::PortTooHigh { port, instance };
                    found.push(ConfigError::new(Origin::Instance, setting.key, problem));
                })
                .ok()
        });
        ConfigErrors::check(found)?;
        rules::check(&moved)?;
        *self = moved;
        Ok(())
    }

    /// Lets the system choose a free port for each listener that is not set explicitly.
    pub fn use_unused_ports(&mut self) {
        self.move_listeners(&Origin::UnusedPorts, |_, _| Some(0));
    }

    /// Moves each listener that is not set explicitly to the port that `port` returns, if
    /// any.
    fn move_listeners(
        &mut self,
        origin: &Origin,
        mut port: impl FnMut(&Setting, u16) -> Option<u16>,
    ) {
        for setting in all_settings() {
            if self.origin_of(setting).is_explicit() {
                continue;
            }
            if let Some(address) = (setting.listener)(&mut self.settings)
                && let Some(port) = port(setting, address.port())
            {
                address.set_port(port);
                self.origins.insert(setting.key, origin.clone());
            }
        }
    }

    /// Returns the settings that are listen addresses.
    pub(crate) fn listeners(&self) -> Vec<(Entry<'_>, SocketAddr)> {
        let mut settings = self.settings.clone();
        let mut address = |setting: &Setting| (setting.listener)(&mut settings).copied();
        all_settings()
            .filter_map(|setting| Some((self.entry_of(setting), address(setting)?)))
            .collect()
    }

    fn origin_of(&self, setting: &Setting) -> &Origin {
        self.origins.get(setting.key).unwrap_or(&Origin::Default)
    }

    fn entry_of(&self, setting: &Setting) -> Entry<'_> {
        Entry {
            key: setting.key,
            value: (setting.show)(&self.settings),
            origin: self.origin_of(setting),
        }
    }
}
