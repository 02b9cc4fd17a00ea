//! Time zones of sessions: fixed offsets, and names of the IANA database.
//!
//! The database is a part of the program, so that all members of a cluster have the same rules.

mod setting;

use std::fmt;
use std::sync::{Arc, LazyLock};

use jiff::tz::{AmbiguousOffset, Offset, TimeZoneDatabase};

use super::zone;
use super::{MICROS_PER_DAY, MICROS_PER_SECOND, Timestamp};
use crate::datum::Datum;

/// Days after which the calendar repeats.
const CYCLE_DAYS: i64 = 146_097;
/// The years 1600 and 8000: outside of them, the rules of a zone no longer change.
const FIRST_MICROS: i64 = -135_140 * MICROS_PER_DAY;
const LAST_MICROS: i64 = 2_202_445 * MICROS_PER_DAY;

static DATABASE: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// Time zone.
#[derive(Clone, Debug, PartialEq)]
pub struct TimeZone(Rules);

/// Offset of a time zone at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneOffset {
    /// Seconds east of UTC.
    pub seconds_east: i32,
    /// Abbreviation such as `CEST`.
    pub abbreviation: String,
    /// Whether the clocks show daylight saving time.
    pub is_daylight_saving: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Rules {
    Utc,
    /// Seconds east of UTC.
    Fixed(i32, Arc<str>),
    Named(jiff::tz::TimeZone, Arc<str>),
}

impl TimeZone {
    /// Coordinated universal time.
    pub const UTC: Self = Self(Rules::Utc);

    /// Finds a time zone by its abbreviation, name, or offset in POSIX form, where `+3` is three
    /// hours *behind* UTC.
    pub fn find(name: &str) -> Option<Self> {
        let lower = name.to_ascii_lowercase();
        if matches!(
            lower.as_str(),
            "utc" | "gmt" | "etc/utc" | "zulu" | "universal"
        ) {
            return Some(if lower == "utc" {
                Self::UTC
            } else {
                Self(Rules::Fixed(0, name.into()))
            });
        }
        if let Some(offset) = zone::find_abbreviation(&lower) {
            return Some(Self(Rules::Fixed(offset, name.into())));
        }
        if let Ok(found) = DATABASE.get(name) {
            let name = found.iana_name().unwrap_or(name).into();
            return Some(Self(Rules::Named(found, name)));
        }
        let offset = zone::parse_name(&lower).ok()?;
        Some(Self(Rules::Fixed(offset, name.into())))
    }

    /// Creates a time zone with a fixed offset, as `SET TIME ZONE INTERVAL` does.
    pub fn from_offset(seconds_east: i32) -> Self {
        let sign = if seconds_east < 0 { '-' } else { '+' };
        let (hours, minutes) = (seconds_east.abs() / 3_600, seconds_east.abs() / 60 % 60);
        // The name has the sign of POSIX at its end, and that of ISO 8601 in brackets.
        let opposite = if seconds_east < 0 { '+' } else { '-' };
        let name = format!("<{sign}{hours:02}:{minutes:02}>{opposite}{hours:02}:{minutes:02}");
        Self(Rules::Fixed(seconds_east, name.into()))
    }

    /// Returns the names of the IANA database.
    pub fn names() -> impl Iterator<Item = String> {
        DATABASE.available().map(|name| name.to_string())
    }

    /// Returns the offset at a time.
    pub fn offset_at(&self, time: Timestamp) -> ZoneOffset {
        let seconds_east = self.offset_seconds(time);
        let info = match &self.0 {
            Rules::Named(zone, _) => instant(time.get()).map(|instant| {
                let info = zone.to_offset_info(instant);
                (info.abbreviation().to_owned(), info.dst().is_dst())
            }),
            _ => None,
        };
        let (abbreviation, is_daylight_saving) = info.unwrap_or_else(|| (self.to_string(), false));
        ZoneOffset {
            seconds_east,
            abbreviation,
            is_daylight_saving,
        }
    }

    /// Returns the seconds east of UTC at a time.
    pub fn offset_seconds(&self, time: Timestamp) -> i32 {
        match &self.0 {
            Rules::Utc => 0,
            Rules::Fixed(seconds, _) => *seconds,
            Rules::Named(zone, _) => {
                instant(time.get()).map_or(0, |instant| zone.to_offset(instant).seconds())
            }
        }
    }

    /// Returns the abbreviation at a time.
    pub fn abbreviation(&self, time: Timestamp) -> String {
        match &self.0 {
            Rules::Utc => "UTC".to_owned(),
            Rules::Fixed(_, name) => name.to_string(),
            Rules::Named(zone, _) => instant(time.get()).map_or_else(String::new, |instant| {
                zone.to_offset_info(instant).abbreviation().to_owned()
            }),
        }
    }

    /// Returns the text of a `timestamptz`: local time with its offset.
    pub fn to_text(&self, time: Timestamp) -> String {
        let local = self
            .to_local(time)
            .filter(|_| time.is_finite() && *self != Self::UTC);
        let Some(local) = local else {
            return Datum::Timestamptz(time).to_string();
        };
        let (text, offset) = (
            Datum::Timestamp(local).to_string(),
            self.offset_seconds(time),
        );
        let offset = offset_text(offset);
        match text.strip_suffix(" BC") {
            Some(text) => format!("{text}{offset} BC"),
            None => text + &offset,
        }
    }

    /// Converts a time to the local one.
    pub fn to_local(&self, time: Timestamp) -> Option<Timestamp> {
        if !time.is_finite() {
            return Some(time);
        }
        let offset = i64::from(self.offset_seconds(time)) * MICROS_PER_SECOND;
        Timestamp::new_finite(time.get().checked_add(offset)?)
    }

    /// Converts a local time. One that a transition skips is read with the offset before it, and
    /// one that occurs twice is the second.
    pub fn to_utc(&self, local: Timestamp) -> Option<Timestamp> {
        if !local.is_finite() {
            return Some(local);
        }
        let offset = match &self.0 {
            Rules::Utc => 0,
            Rules::Fixed(seconds, _) => *seconds,
            Rules::Named(zone, _) => {
                let civil = Offset::UTC.to_datetime(instant(local.get())?);
                match zone.to_ambiguous_timestamp(civil).offset() {
                    AmbiguousOffset::Unambiguous { offset } => offset.seconds(),
                    AmbiguousOffset::Gap { before, .. } => before.seconds(),
                    AmbiguousOffset::Fold { after, .. } => after.seconds(),
                }
            }
        };
        Timestamp::new_finite(
            local
                .get()
                .checked_sub(i64::from(offset) * MICROS_PER_SECOND)?,
        )
    }
}

/// Returns an instant with the same rules that the library can represent.
fn instant(micros: i64) -> Option<jiff::Timestamp> {
    let cycle = CYCLE_DAYS * MICROS_PER_DAY;
    let micros = if micros >= LAST_MICROS {
        LAST_MICROS - cycle + (micros - LAST_MICROS) % cycle
    } else {
        micros.max(FIRST_MICROS)
    };
    jiff::Timestamp::from_microsecond(micros).ok()
}

impl fmt::Display for TimeZone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Rules::Utc => f.write_str("UTC"),
            Rules::Fixed(_, name) | Rules::Named(_, name) => f.write_str(name),
        }
    }
}

/// Returns the suffix of a timestamp with an offset: `+02`, `-03:30`.
pub fn offset_text(seconds: i32) -> String {
    let sign = if seconds < 0 { '-' } else { '+' };
    let (hours, minutes, seconds) = (
        seconds.abs() / 3_600,
        seconds.abs() / 60 % 60,
        seconds.abs() % 60,
    );
    match (minutes, seconds) {
        (0, 0) => format!("{sign}{hours:02}"),
        (_, 0) => format!("{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}:{minutes:02}:{seconds:02}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transitions_are_read_as_in_postgresql() {
        let berlin = TimeZone::find("europe/berlin").unwrap();
        assert_eq!(berlin.to_string(), "Europe/Berlin");
        let utc = |text: &str| {
            let local = Timestamp::parse_local(text).unwrap();
            Datum::Timestamp(berlin.to_utc(local).unwrap()).to_string()
        };
        assert_eq!(utc("2024-07-01 12:00"), "2024-07-01 10:00:00");
        assert_eq!(utc("2024-03-31 02:30"), "2024-03-31 01:30:00");
        assert_eq!(utc("2024-10-27 02:30"), "2024-10-27 01:30:00");
        assert_eq!(utc("9024-07-01 12:00"), "9024-07-01 10:00:00");
        assert_eq!(
            TimeZone::find("XYZ+3")
                .unwrap()
                .offset_seconds(Timestamp::INFINITY),
            -10_800
        );
        assert_eq!(TimeZone::find("Europe/Nowhere"), None);
    }
}
