//! Time zones of sessions: fixed offsets, and names of the IANA database.
//!
//! The database is a part of the program, so that all members of a cluster have the same rules.

mod setting;

use std::fmt;
use std::sync::{Arc, LazyLock};

use jiff::tz::{AmbiguousOffset, Offset, TimeZoneDatabase};

use super::fields::DatetimeError;
use super::zone;
use super::{MICROS_PER_DAY, MICROS_PER_SECOND, Timestamp};
use crate::datum::Datum;
use crate::error::{Excerpt, InputError};

/// Days after which the calendar repeats.
const CYCLE_DAYS: i64 = 146_097;
/// The years 1600 and 8000: outside of them, the rules of a zone no longer change.
const FIRST_MICROS: i64 = -135_140 * MICROS_PER_DAY;
const LAST_MICROS: i64 = 2_202_445 * MICROS_PER_DAY;

/// Maximum length of the name of a zone, as in PostgreSQL.
const NAME_BYTES_MAX: usize = 255;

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
    /// Abbreviation whose offset has changed in the history of a zone.
    Abbreviation(jiff::tz::TimeZone, Arc<str>),
}

impl TimeZone {
    /// Coordinated universal time.
    pub const UTC: Self = Self(Rules::Utc);

    /// Finds a time zone by its abbreviation, name, or offset in POSIX form, where `+3` is three
    /// hours *behind* UTC.
    pub fn find(name: &str) -> Option<Self> {
        let lower = name.to_ascii_lowercase();
        match zone::find_abbreviation(&lower) {
            Some(_) if lower == "utc" => Some(Self::UTC),
            Some(offset) => Some(Self(Rules::Fixed(offset, name.into()))),
            None => Self::find_changing_abbreviation(&lower).or_else(|| Self::find_name(name)),
        }
    }

    /// Finds an abbreviation in lower case whose offset depends on the date.
    pub(super) fn find_changing_abbreviation(word: &str) -> Option<Self> {
        let zone = DATABASE.get(zone::find_abbreviated_zone(word)?).ok()?;
        let name = word.to_ascii_uppercase().into();
        // The database no longer has the other abbreviations, so they stand for their whole zone.
        Some(Self(if word == "msk" {
            Rules::Abbreviation(zone, name)
        } else {
            Rules::Named(zone, name)
        }))
    }

    /// Finds a time zone by its name or POSIX form, as the setting `TimeZone` does. Here `CET` has
    /// daylight saving time, and `PST` is unknown.
    pub(super) fn find_name(name: &str) -> Option<Self> {
        if name.len() > NAME_BYTES_MAX {
            return None;
        }
        if name.eq_ignore_ascii_case("utc") {
            return Some(Self::UTC);
        }
        if let Some(found) = DATABASE.get(name).ok().filter(|found| !found.is_unknown()) {
            let name = found.iana_name().unwrap_or(name).into();
            return Some(Self(Rules::Named(found, name)));
        }
        let name = name.to_ascii_uppercase();
        if let Some(offset) = zone::parse_posix_offset(zone::split_posix_name(&name).1) {
            return Some(Self(Rules::Fixed(offset, name.into())));
        }
        // Daylight saving time follows the rules of the United States by default.
        let rules = if name.contains(',') {
            ""
        } else {
            ",M3.2.0,M11.1.0"
        };
        let found = jiff::tz::TimeZone::posix(&format!("{name}{rules}")).ok()?;
        Some(Self(Rules::Named(found, name.into())))
    }

    /// Parses a time zone as it follows a time: `+3` is three hours *ahead* of UTC.
    pub fn parse_offset_or_name(text: &str) -> Result<Self, InputError> {
        let found = match zone::parse_offset(text) {
            Ok(offset) => Some(Self::from_offset(offset)),
            Err(DatetimeError::Syntax)
                if !text.starts_with(|first: char| first.is_ascii_digit()) =>
            {
                Self::find(text)
            }
            Err(_) => None,
        };
        found.ok_or_else(|| InputError::UnknownZone(Excerpt::new(text)))
    }

    /// Creates a time zone with a fixed offset, as `SET TIME ZONE INTERVAL` does.
    pub fn from_offset(seconds_east: i32) -> Self {
        // The name has the sign of POSIX at its end, and that of ISO 8601 in brackets.
        let offset = offset_text(seconds_east);
        let opposite = if seconds_east < 0 { '+' } else { '-' };
        let name = format!("<{offset}>{opposite}{}", &offset[1..]);
        Self(Rules::Fixed(seconds_east, name.into()))
    }

    /// Reports whether the zone has had only one offset.
    pub(super) fn is_fixed(&self) -> bool {
        match &self.0 {
            Rules::Utc | Rules::Fixed(..) => true,
            Rules::Named(zone, _) | Rules::Abbreviation(zone, _) => {
                zone.following(jiff::Timestamp::MIN).next().is_none()
            }
        }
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
            Rules::Abbreviation(zone, name) => {
                instant(time.get()).map_or(0, |instant| abbreviation_offset(zone, name, instant))
            }
        }
    }

    /// Returns the abbreviation at a time.
    pub fn abbreviation(&self, time: Timestamp) -> String {
        match &self.0 {
            Rules::Utc => "UTC".to_owned(),
            Rules::Fixed(_, name) | Rules::Abbreviation(_, name) => {
                zone::split_posix_name(name).0.to_owned()
            }
            Rules::Named(zone, _) => instant(time.get()).map_or_else(String::new, |instant| {
                zone.to_offset_info(instant).abbreviation().to_owned()
            }),
        }
    }

    /// Returns the text of a `timestamptz`: local time with its offset.
    pub fn to_text(&self, time: Timestamp) -> String {
        if !time.is_finite() || *self == Self::UTC {
            return Datum::Timestamptz(time).to_string();
        }
        let offset = self.offset_seconds(time);
        // The local time may lie just outside of the range of the type.
        let local = Timestamp(
            time.get()
                .saturating_add(i64::from(offset) * MICROS_PER_SECOND),
        );
        let (text, offset) = (Datum::Timestamp(local).to_string(), offset_text(offset));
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
            Rules::Named(zone, _) => local_offset(zone, local)?,
            Rules::Abbreviation(zone, name) => {
                let offset = i64::from(local_offset(zone, local)?) * MICROS_PER_SECOND;
                abbreviation_offset(zone, name, instant(local.get().checked_sub(offset)?)?)
            }
        };
        Timestamp::new_finite(
            local
                .get()
                .checked_sub(i64::from(offset) * MICROS_PER_SECOND)?,
        )
    }
}

fn local_offset(zone: &jiff::tz::TimeZone, local: Timestamp) -> Option<i32> {
    let civil = Offset::UTC.to_datetime(instant(local.get())?);
    Some(match zone.to_ambiguous_timestamp(civil).offset() {
        AmbiguousOffset::Unambiguous { offset } => offset.seconds(),
        AmbiguousOffset::Gap { before, .. } => before.seconds(),
        AmbiguousOffset::Fold { after, .. } => after.seconds(),
    })
}

/// Returns the latest offset that an abbreviation had at a time, or else its first.
fn abbreviation_offset(zone: &jiff::tz::TimeZone, name: &str, time: jiff::Timestamp) -> i32 {
    let current = zone.to_offset_info(time);
    if current.abbreviation() == name {
        return current.offset().seconds();
    }
    let mut transitions = zone.preceding(time).chain(zone.following(time));
    let found = transitions.find(|transition| transition.abbreviation() == name);
    found
        .map_or(current.offset(), |transition| transition.offset())
        .seconds()
}

/// Returns an instant with the same rules that the library can represent.
fn instant(micros: i64) -> Option<jiff::Timestamp> {
    let cycle = CYCLE_DAYS * MICROS_PER_DAY;
    let micros = if micros >= LAST_MICROS {
        LAST_MICROS - cycle + (micros - LAST_MICROS) % cycle
    } else {
        micros.max(FIRST_MICROS)
    };
    jiff::Timestamp::from_second(micros.div_euclid(MICROS_PER_SECOND)).ok()
}

impl fmt::Display for TimeZone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Rules::Utc => f.write_str("UTC"),
            Rules::Fixed(_, name) | Rules::Named(_, name) | Rules::Abbreviation(_, name) => {
                f.write_str(name)
            }
        }
    }
}

/// Returns the suffix of a timestamp with an offset: `+02`, `-03:30`.
pub fn offset_text(seconds: i32) -> String {
    let sign = if seconds < 0 { '-' } else { '+' };
    let (hours, minutes, seconds) = (
        seconds.unsigned_abs() / 3_600,
        seconds.unsigned_abs() / 60 % 60,
        seconds.unsigned_abs() % 60,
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
