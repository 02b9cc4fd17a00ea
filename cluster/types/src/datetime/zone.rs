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

/// Parses the name of a time zone: one of UTC, or a POSIX one such as `XYZ+3`, which is three
/// hours *behind* UTC.
pub(super) fn parse_name(text: &str) -> Result<i32, DatetimeError> {
    let unknown = || DatetimeError::UnknownZone(text.to_owned());
    if matches!(text, "etc/utc" | "etc/gmt") {
        return Ok(0);
    }
    let start = text.find(|next: char| next.is_ascii_digit() || matches!(next, '+' | '-'));
    let (_, offset) = text.split_at(start.ok_or_else(unknown)?);
    let mut seconds = 0;
    let mut parts = offset.trim_start_matches(['+', '-']).split(':');
    for (unit, limit) in [(3_600, 7 * 24), (60, 60), (1, 60)] {
        let part: i32 = parts.next().unwrap_or("0").parse().map_err(|_| unknown())?;
        if !(0..limit).contains(&part) {
            return Err(unknown());
        }
        seconds += part * unit;
    }
    if parts.next().is_some() {
        return Err(unknown());
    }
    Ok(if offset.starts_with('-') {
        seconds
    } else {
        -seconds
    })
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

#[cfg(test)]
mod tests {
    #[test]
    fn abbreviations_are_sorted() {
        assert!(super::ZONE_MINUTES.is_sorted_by(|(one, _), (two, _)| one < two));
    }
}
