//! Values of the setting `TimeZone`.

use super::{DATABASE, Rules, TimeZone, offset_text};
use crate::datetime::{MICROS_PER_SECOND, zone};
use crate::{ColumnType, Datum};

/// Largest offset from UTC: less than a week.
const OFFSET_SECONDS_MAX: u32 = 7 * 24 * 3_600 - 1;

impl TimeZone {
    /// Finds the time zone of a session. A number of hours and `INTERVAL '…'` count eastward, unlike
    /// offsets in POSIX form. Abbreviations are no time zones here, so `CET` has daylight saving time.
    pub fn from_setting(value: &str) -> Option<Self> {
        let lower = value.to_ascii_lowercase();
        if let Some(rest) = lower.strip_prefix("interval") {
            return Self::from_interval(rest.trim_start().strip_prefix('\'')?.strip_suffix('\'')?);
        }
        if let Ok(hours) = value.trim_start().parse::<f64>() {
            return Self::from_interval(&format!("{hours} hours"));
        }
        // The name of such a zone begins with its offset.
        if let Some((offset, _)) = value
            .strip_prefix('<')
            .and_then(|rest| rest.split_once('>'))
            && let unit = if offset.contains(':') { "" } else { " hours" }
            && let Some(zone) = Self::from_interval(&format!("{offset}{unit}"))
            && zone.to_string() == value
        {
            return Some(zone);
        }
        if lower == "utc" {
            return Some(Self::UTC);
        }
        if let Ok(found) = DATABASE.get(value) {
            let name = found.iana_name()?.into();
            return Some(Self(Rules::Named(found, name)));
        }
        if zone::find_abbreviation(&lower).is_some() {
            return None;
        }
        let name = value.to_ascii_uppercase();
        match jiff::tz::TimeZone::posix(&name) {
            Ok(found) => Some(Self(Rules::Named(found, name.into()))),
            Err(_) => Self::find(&name),
        }
    }

    fn from_interval(text: &str) -> Option<Self> {
        let Ok(Datum::Interval(interval)) = ColumnType::Interval(None).parse(text) else {
            return None;
        };
        let east = i32::try_from(interval.micros / MICROS_PER_SECOND).ok()?;
        if interval.months != 0 || interval.days != 0 || east.unsigned_abs() > OFFSET_SECONDS_MAX {
            return None;
        }
        let (offset, opposite) = (offset_text(east), if east < 0 { '+' } else { '-' });
        let name = format!("<{offset}>{opposite}{}", &offset[1..]);
        Some(Self(Rules::Fixed(east, name.into())))
    }
}
