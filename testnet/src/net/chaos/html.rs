//! Report as one HTML page, with inline SVG charts. It has no script and loads nothing.

use std::time::Duration;

use super::checker::{RESOURCES, Sample};
use super::report::{ChaosReport, FaultRoundRecord};

/// Size of the plot area of a chart, in SVG units.
const WIDTH: u128 = 900;
const HEIGHT: u128 = 160;
/// Maximum number of points in a line. Too high: the page of a long run is slow.
const POINT_COUNT_MAX: usize = 900;
/// Palette of Okabe and Ito, which readers with color blindness can tell apart.
const COLORS: [&str; 6] = [
    "#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00",
];

const STYLE: &str = "
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
body { max-width: 62rem; margin: 2rem auto; padding: 0 1rem; overflow-wrap: anywhere }
h2 { font-size: 1.1rem; margin: 1.5rem 0 .3rem }
table { border-collapse: collapse; width: 100% }
td, th { text-align: left; vertical-align: top; padding: .2rem .8rem .2rem 0; border-bottom: 1px solid #8884 }
td:not(:last-child), th { white-space: nowrap }
td:last-child { width: 100% }
.ok { color: #1a8f4c } .failed { color: #d92d20 }
.legend span { white-space: nowrap; margin-right: 1rem }
svg text { fill: currentColor; font-size: 13px }
path { fill: none; stroke-width: 1.5; stroke-linecap: round; stroke-linejoin: round }
.dots { stroke-width: 4 } .grid { stroke: #8885; stroke-width: 1 }
.fault { fill: #d92d2026; background: #d92d2026 } .recovery { fill: #8883; background: #8883 }
";

/// Values of one node over time; `None` interrupts the line.
type Series = Vec<(Duration, Option<u64>)>;

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

fn concat(parts: impl Iterator<Item = String>) -> String {
    parts.collect()
}

impl ChaosReport {
    /// Renders the report. `command` repeats the run.
    pub fn to_html(&self, command: &str) -> String {
        let (title, summary, command) = (escape(&self.title), self.summary(), escape(command));
        let verdict = if self.checks.has_passed() {
            "<span class=ok>passed</span>"
        } else {
            "<span class=failed>failed</span>"
        };
        let checks = concat(self.checks.results().iter().map(|result| {
            let description = escape(&result.description);
            match &result.failure {
                None => format!("<tr><td class=ok>ok<td>{description}"),
                Some(reason) => format!(
                    "<tr><td class=failed>failed<td>{description}<br><b>{}</b>",
                    escape(reason)
                ),
            }
        }));
        let legend = concat(
            self.names
                .iter()
                .zip(COLORS.iter().cycle())
                .map(|(name, color)| {
                    format!("<span><b style='color:{color}'>━</b> {name}</span> ")
                }),
        );
        let rounds = concat(self.rounds.iter().map(|round| {
            format!(
                "<tr><td>{}<td>{}",
                round.times().join("<td>"),
                escape(&round.lines().join("; "))
            )
        }));
        let (failovers, charts) = (self.failover_table(), self.charts());
        format!(
            "<!doctype html>\n<html lang=en><meta charset=utf-8>\n\
             <meta name=viewport content='width=device-width'>\n\
             <meta http-equiv=Content-Security-Policy content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
             <title>Chaos test: {title}</title><style>{STYLE}</style>\n\
             <h1>Chaos test: {title}: {verdict}</h1>\n<p>{summary}.<p><code>{command}</code>\n\
             <h2>Checks</h2><table>{checks}</table><pre>{failovers}</pre>\n\
             <p class=legend>{legend}<span class=fault>faults</span> <span class=recovery>recovery</span>\n{charts}\
             <h2>Rounds</h2><table><tr><th>start<th>duration<th>recovery<th>faults{rounds}</table>\n"
        )
    }

    fn charts(&self) -> String {
        let sampled = |value: fn(&Sample) -> Option<u64>| -> Vec<Series> {
            let series = |samples: &Vec<Sample>| {
                samples
                    .iter()
                    .map(|sample| (sample.time, value(sample)))
                    .collect()
            };
            self.history.samples.iter().map(series).collect()
        };
        let in_millis =
            |(time, latency): &(Duration, Duration)| (*time, latency.as_millis().try_into().ok());
        let latencies: Vec<Series> = self
            .history
            .latencies
            .iter()
            .map(|all| all.iter().map(in_millis).collect())
            .collect();
        let resources = RESOURCES
            .iter()
            .map(|(name, value)| self.chart(name, &sampled(*value), false));
        self.chart(
            "progress: final height, or committed transactions",
            &sampled(|sample| sample.position),
            false,
        ) + &self.chart("latency in ms", &latencies, true)
            + &concat(resources)
    }

    fn chart(&self, title: &str, series: &[Series], has_dots: bool) -> String {
        let times = self
            .history
            .samples
            .iter()
            .flatten()
            .map(|sample| sample.time);
        let end = times
            .chain(self.rounds.iter().filter_map(|round| round.recovered))
            .max()
            .unwrap_or_default();
        let top = round_up(
            series
                .iter()
                .flatten()
                .filter_map(|(_, value)| *value)
                .max()
                .unwrap_or(0),
        );
        let x = |time: Duration| time.min(end).as_millis() * WIDTH / end.as_millis().max(1);
        let y = |value: u64| HEIGHT - u128::from(value) * HEIGHT / u128::from(top);

        let bands = concat(self.rounds.iter().map(|FaultRoundRecord { faults, start, healed, recovered, .. }| {
            let band = |class, from, to| format!("<rect class={class} x={} width={} height={HEIGHT}><title>{}</title></rect>", x(from), x(to) - x(from), escape(&faults.join("; ")));
            band("fault", *start, *healed) + &band("recovery", *healed, recovered.unwrap_or(end).max(*healed))
        }));
        let values = concat([0, top / 2, top].into_iter().map(|value| {
            format!("<path class=grid d='M0 {0}H{WIDTH}'/><text x=-8 y={0} dy=4 text-anchor=end>{value}</text>", y(value))
        }));
        let step = round_up(end.as_secs() / 8);
        let seconds = concat((0..=end.as_secs() / step).map(|tick| {
            format!(
                "<text x={} y={HEIGHT} dy=18 text-anchor=middle>{} s</text>",
                x(Duration::from_secs(tick * step)),
                tick * step
            )
        }));
        let lines = concat(
            series
                .iter()
                .zip(COLORS.iter().cycle())
                .map(|(points, color)| {
                    let (mut path, mut is_connected) = (String::new(), false);
                    // Each group shows its peak.
                    for group in points.chunks(points.len().div_ceil(POINT_COUNT_MAX).max(1)) {
                        let peak = group.iter().filter_map(|(_, value)| *value).max();
                        path.extend(peak.map(|peak| {
                            format!(
                                "{}{} {}h0",
                                if is_connected { 'L' } else { 'M' },
                                x(group[0].0),
                                y(peak)
                            )
                        }));
                        is_connected = peak.is_some() && !has_dots;
                    }
                    format!(
                        "<path class='{}' stroke='{color}' d='{path}'/>",
                        if has_dots { "dots" } else { "" }
                    )
                }),
        );
        format!(
            "<h2>{}{}</h2><svg role=img aria-label='{title}' viewBox='-60 -10 {} {}'>{bands}{values}{seconds}{lines}</svg>\n",
            title[..1].to_uppercase(),
            &title[1..],
            WIDTH + 90,
            HEIGHT + 36
        )
    }
}

/// Returns the smallest number that is at least `value`, and 2, 4, 6 or 10 times a power of ten.
fn round_up(value: u64) -> u64 {
    let candidates = (0..u64::MAX.ilog10())
        .flat_map(|exponent| [2, 4, 6, 10].map(|factor| factor * 10_u64.pow(exponent)));
    candidates
        .into_iter()
        .find(|candidate| *candidate >= value)
        .unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::CheckReport;

    #[test]
    fn axes_end_at_round_numbers() {
        assert_eq!(
            [0, 3, 10, 11, 610, u64::MAX].map(round_up),
            [2, 4, 10, 20, 1_000, u64::MAX]
        );
    }

    #[test]
    fn failure_is_escaped_and_an_empty_history_renders() {
        let mut checks = CheckReport::default();
        checks.push("no ban", Err("<script>".to_owned()));
        let report = ChaosReport {
            title: "pbft".to_owned(),
            names: Vec::new(),
            rounds: Vec::new(),
            checks,
            history: super::super::checker::History::default(),
            directory: None,
        };
        let page = report.to_html("chaos");
        assert!(
            page.contains(">failed</span>")
                && page.contains("&lt;script>")
                && !page.contains("<script")
        );
    }
}
