//! Values of the setting `TimeZone`.

use super::TimeZone;
use crate::datetime::MICROS_PER_SECOND;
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
        Self::find_name(value)
    }

    fn from_interval(text: &str) -> Option<Self> {
        let Ok(Datum::Interval(interval)) = ColumnType::Interval(None).parse(text) else {
            return None;
        };
        let east = i32::try_from(interval.micros / MICROS_PER_SECOND).ok()?;
        if interval.months != 0 || interval.days != 0 || east.unsigned_abs() > OFFSET_SECONDS_MAX {
            return None;
        }
        Some(Self::from_offset(east))
    }
}
