//! Time zones as seconds east of UTC.

use super::fields::{DatetimeError, leading_i32};
use super::keywords::significant;

/// Parses an offset from UTC: `+hh`, `+hhmm`, `+hh:mm` or `+hh:mm:ss`.
pub(super) fn parse_offset(text: &str) -> Result<i32, DatetimeError> {
    let number = |text| leading_i32(text).map_err(|_| DatetimeError::ZoneOffset);
    let unsigned = text.strip_prefix(['+', '-']).ok_or(DatetimeError::Syntax)?;
    let (mut hours, mut rest) = number(unsigned)?;
    let (mut minutes, mut seconds) = (0, 0);
    if let Some(after) = rest.strip_prefix(':') {
        (minutes, rest) = number(after)?;
        if let Some(after) = rest.strip_prefix(':') {
            (seconds, rest) = number(after)?;
        }
    } else if rest.is_empty() && text.len() > 3 {
        (hours, minutes) = (hours / 100, hours % 100);
    }
    let is_valid =
        (0..16).contains(&hours) && (0..60).contains(&minutes) && (0..60).contains(&seconds);
    if !is_valid {
        return Err(DatetimeError::ZoneOffset);
    }
    if !rest.is_empty() {
        return Err(DatetimeError::Syntax);
    }
    let offset = (hours * 60 + minutes) * 60 + seconds;
    Ok(if text.starts_with('-') {
        -offset
    } else {
        offset
    })
}

/// Splits a POSIX time zone such as `XYZ+3` or `<-03>+3` into its abbreviation and the rest.
pub(super) fn split_posix_name(text: &str) -> (&str, &str) {
    if let Some(quoted) = text.strip_prefix('<') {
        return quoted.split_once('>').unwrap_or((text, ""));
    }
    let end = text.find(|next| matches!(next, '0'..='9' | '+' | '-' | ','));
    text.split_at(end.unwrap_or(text.len()))
}

/// Parses the offset of a POSIX time zone, where `+3` is three hours *behind* UTC.
pub(super) fn parse_posix_offset(text: &str) -> Option<i32> {
    let mut seconds = 0;
    let mut parts = text.strip_prefix(['+', '-']).unwrap_or(text).split(':');
    for (unit, end) in [(3_600, 7 * 24), (60, 60), (1, 61)] {
        let digits = parts.next().unwrap_or("0");
        let part: i32 = digits.parse().ok()?;
        if part >= end || digits.starts_with(['+', '-']) {
            return None;
        }
        seconds += part * unit;
    }
    let sign = if text.starts_with('-') { 1 } else { -1 };
    parts.next().is_none().then_some(sign * seconds)
}

/// Returns the zone of an abbreviation that has no fixed offset.
pub(super) fn find_abbreviated_zone(word: &str) -> Option<&'static str> {
    let found = ABBREVIATED_ZONES.iter().find(|(name, _)| *name == word);
    found.map(|(_, zone)| *zone)
}

/// Returns the offset of a time zone abbreviation from UTC in seconds.
pub(super) fn find_abbreviation(word: &str) -> Option<i32> {
    ZONE_MINUTES
        .binary_search_by_key(&significant(word), |(name, _)| name)
        .ok()
        .map(|index| ZONE_MINUTES[index].1 * 60)
}

/// Abbreviations with a fixed offset in PostgreSQL's default set, sorted, and their minutes
/// east of UTC.
#[rustfmt::skip]
const ZONE_MINUTES: &[(&str, i32)] = &[
    ("acdt", 630), ("acsst", 630), ("acst", 570), ("act", -300), ("acwst", 525), ("adt", -180),
    ("aedt", 660), ("aesst", 660), ("aest", 600), ("aft", 270), ("akdt", -480), ("akst", -540),
    ("almst", 420), ("almt", 360), ("amt", -240), ("ast", -240), ("awsst", 540), ("awst", 480),
    ("azost", 0), ("azot", -60), ("bdst", 120), ("bdt", 360), ("bnt", 480), ("bort", 480),
    ("bot", -240), ("bra", -180), ("brst", -120), ("brt", -180), ("bst", 60), ("btt", 360),
    ("cadt", 630), ("cast", 570), ("cct", 480), ("cdt", -300), ("cest", 120), ("cet", 60),
    ("cetdst", 120), ("chadt", 825), ("chast", 765), ("chut", 600), ("clst", -180),
    ("cot", -300), ("cst", -360), ("cxt", 420), ("ddut", 600), ("eat", 180), ("edt", -240),
    ("eest", 180), ("eet", 120), ("eetdst", 180), ("egst", 0), ("egt", -60), ("est", -300),
    ("fet", 180), ("fjst", 780), ("fjt", 720), ("fnst", -60), ("fnt", -120), ("galt", -360),
    ("gamt", -540), ("gft", -180), ("gilt", 720), ("gmt", 0), ("hkt", 480), ("hst", -600),
    ("ict", 420), ("idt", 180), ("irt", 210), ("ist", 120), ("jayt", 540), ("jst", 540),
    ("kdt", 600), ("kgst", 360), ("kst", 540), ("lhst", 630), ("ligt", 600), ("mart", -570),
    ("mdt", -360), ("mest", 120), ("mesz", 120), ("met", 60), ("metdst", 120), ("mez", 60),
    ("mht", 720), ("mmt", 390), ("mpt", 600), ("msd", 240), ("mst", -420), ("must", 300),
    ("mut", 240), ("mvt", 300), ("myt", 480), ("ndt", -150), ("nft", -210), ("npt", 345),
    ("nst", -210), ("nzdt", 780), ("nzst", 720), ("nzt", 720), ("pdt", -420), ("pet", -300),
    ("pgt", 600), ("pht", 480), ("pkst", 360), ("pkt", 300), ("pmdt", -120), ("pmst", -180),
    ("pont", 660), ("pst", -480), ("pwt", 540), ("pyst", -180), ("ret", 240), ("sadt", 630),
    ("sast", 120), ("sct", 240), ("taht", -600), ("tft", 300), ("tjt", 300), ("tot", 780),
    ("trut", 600), ("tvt", 720), ("uct", 0), ("ulast", 540), ("ut", 0), ("utc", 0),
    ("uyst", -120), ("uyt", -180), ("uzst", 360), ("uzt", 300), ("vut", 660), ("wadt", 480),
    ("wakt", 720), ("wast", 420), ("wat", 60), ("wdt", 540), ("wet", 0), ("wetdst", 60),
    ("wft", 720), ("wgst", -120), ("wgt", -180), ("xjt", 360), ("yapt", 600), ("yekst", 360),
    ("z", 0), ("zulu", 0),
];

/// The other abbreviations of that set, and their zones.
#[rustfmt::skip]
const ABBREVIATED_ZONES: &[(&str, &str)] = &[
    ("amst", "Asia/Yerevan"), ("anast", "Asia/Anadyr"), ("anat", "Asia/Anadyr"),
    ("arst", "America/Argentina/Buenos_Aires"), ("art", "America/Argentina/Buenos_Aires"),
    ("azst", "Asia/Baku"), ("azt", "Asia/Baku"), ("ckt", "Pacific/Rarotonga"),
    ("clt", "America/Santiago"), ("davt", "Antarctica/Davis"), ("easst", "Pacific/Easter"),
    ("east", "Pacific/Easter"), ("fkst", "Atlantic/Stanley"), ("fkt", "Atlantic/Stanley"),
    ("gest", "Asia/Tbilisi"), ("get", "Asia/Tbilisi"), ("gyt", "America/Guyana"),
    ("iot", "Indian/Chagos"), ("irkst", "Asia/Irkutsk"), ("irkt", "Asia/Irkutsk"),
    ("kgt", "Asia/Bishkek"), ("kost", "Pacific/Kosrae"), ("krast", "Asia/Krasnoyarsk"),
    ("krat", "Asia/Krasnoyarsk"), ("lhdt", "Australia/Lord_Howe"), ("lint", "Pacific/Kiritimati"),
    ("lkt", "Asia/Colombo"), ("magst", "Asia/Magadan"), ("magt", "Asia/Magadan"),
    ("mawt", "Antarctica/Mawson"), ("msk", "Europe/Moscow"), ("novst", "Asia/Novosibirsk"),
    ("novt", "Asia/Novosibirsk"), ("nut", "Pacific/Niue"), ("omsst", "Asia/Omsk"),
    ("omst", "Asia/Omsk"), ("petst", "Asia/Kamchatka"), ("pett", "Asia/Kamchatka"),
    ("pyt", "America/Asuncion"), ("sgt", "Asia/Singapore"), ("tkt", "Pacific/Fakaofo"),
    ("tmt", "Asia/Ashgabat"), ("ulat", "Asia/Ulaanbaatar"), ("vet", "America/Caracas"),
    ("vlast", "Asia/Vladivostok"), ("vlat", "Asia/Vladivostok"), ("volt", "Europe/Volgograd"),
    ("yakst", "Asia/Yakutsk"), ("yakt", "Asia/Yakutsk"), ("yekt", "Asia/Yekaterinburg"),
];

#[cfg(test)]
mod tests {
    #[test]
    fn abbreviations_are_sorted() {
        assert!(super::ZONE_MINUTES.is_sorted_by(|(one, _), (two, _)| one < two));
    }
}
