//! Layout of `pyralog node top`: a summary above three tables. A small terminal shows one table at a time.

use pyralog_api::CheckStatus;
use pyralog_primitives::TimestampMs;
use pyralog_terminal::wrap;
use ratatui::buffer::Buffer;
use ratatui::layout::Constraint::{Fill, Length};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize as _};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Paragraph, Row, Table, Tabs, Widget as _};

use super::Sample;
use crate::describe::sanitize;
use pyralog_sdk::RequestError;

const TITLES: [&str; 3] = ["1 Blocks", "2 Validators", "3 Peers"];
/// Smallest width at which all tables are shown side by side.
const WIDE_COLUMNS_MIN: u16 = 160;
/// Size of the screen as plain text.
const TEXT_AREA: Rect = Rect::new(0, 0, 80, 24);
/// Maximum number of lines with warnings and errors. Too high: they displace the tables.
const PROBLEM_LINES_MAX: usize = 6;
/// Number of characters that identify a key or an address.
const SHORT_CHARS: usize = 12;

/// Data and view state of the screen.
pub(super) struct Screen {
    url: String,
    pub(super) sample: Sample,
    /// Error of the last poll.
    error: Option<String>,
    selected: usize,
    /// First visible row of each table.
    offsets: [usize; TITLES.len()],
}

/// Columns and rows of a table.
struct Content {
    columns: Vec<(&'static str, Constraint)>,
    rows: Vec<Row<'static>>,
}

impl Screen {
    pub(super) const fn new(url: String, sample: Sample) -> Self {
        Self {
            url,
            sample,
            error: None,
            selected: 0,
            offsets: [0; TITLES.len()],
        }
    }

    pub(super) fn on_sample(&mut self, sample: Result<Sample, RequestError>) {
        self.error = sample.as_ref().err().map(ToString::to_string);
        if let Ok(sample) = sample {
            self.sample = sample;
        }
    }

    pub(super) const fn select(&mut self, table: usize) {
        self.selected = table % TITLES.len();
    }

    pub(super) const fn select_next(&mut self, step: isize) {
        self.select((self.selected + TITLES.len()).saturating_add_signed(step));
    }

    pub(super) const fn scroll(&mut self, rows: isize) {
        self.offsets[self.selected] = self.offsets[self.selected].saturating_add_signed(rows);
    }

    /// Returns the summary and the validators as plain text.
    pub(super) fn to_text(&self) -> String {
        let summary = self.summary(TEXT_AREA.width);
        let validators = self.validators();
        let height = |count: usize| u16::try_from(count).unwrap_or(u16::MAX).min(1_000);
        let heights = [height(summary.len() + 1), height(validators.rows.len() + 1)];
        let area = Rect {
            height: heights.iter().sum(),
            ..TEXT_AREA
        };
        let [above, below] = Layout::vertical(heights).areas(area);
        let mut buffer = Buffer::empty(area);
        Paragraph::new(summary).render(above, &mut buffer);
        validators.into_table(0).render(below, &mut buffer);
        let lines = buffer.content.chunks(area.width.into()).map(|cells| {
            let line: String = cells.iter().map(ratatui::buffer::Cell::symbol).collect();
            line.trim_end().to_owned() + "\n"
        });
        lines.collect()
    }

    pub(super) fn draw(&mut self, area: Rect, buffer: &mut Buffer) {
        let summary = self.summary(area.width);
        let summary_height = u16::try_from(summary.len()).unwrap_or(u16::MAX);
        let [above, tables, footer] =
            Layout::vertical([Length(summary_height), Fill(1), Length(1)]).areas(area);
        Paragraph::new(summary).render(above, buffer);
        if area.width >= WIDE_COLUMNS_MIN {
            let [blocks, others] = Layout::horizontal([Fill(2), Fill(3)]).areas(tables);
            let [validators, peers] = Layout::vertical([Fill(1); 2]).areas(others);
            for (table, area) in [blocks, validators, peers].into_iter().enumerate() {
                self.draw_table(table, area, buffer);
            }
        } else {
            self.draw_table(self.selected, tables, buffer);
        }
        let help = "↑↓ scroll  q quit";
        let [tabs, keys] = Layout::horizontal([Fill(1), Length(18)]).areas(footer);
        Tabs::new(TITLES).select(self.selected).render(tabs, buffer);
        help.dim().render(keys, buffer);
    }

    fn draw_table(&mut self, table: usize, area: Rect, buffer: &mut Buffer) {
        let content = [Self::blocks, Self::validators, Self::peers][table](self);
        // Two borders and the header.
        let visible = usize::from(area.height.saturating_sub(3));
        let count = content.rows.len();
        let offset = self.offsets[table].min(count.saturating_sub(visible));
        self.offsets[table] = offset;
        let mut block = Block::bordered().title(format!(" {} ", TITLES[table]));
        if count > visible {
            let range = format!(" {}–{} of {count} ", offset + 1, offset + visible);
            block = block.title_bottom(Line::from(range).right_aligned());
        }
        if table != self.selected {
            block = block.border_style(Style::new().dim());
        }
        content.into_table(offset).block(block).render(area, buffer);
    }

    fn summary(&self, width: u16) -> Vec<Line<'static>> {
        let (status, health) = (&self.sample.node.status, &self.sample.node.health);
        let role = match status.validator {
            Some(_) => "validator",
            None => "full node",
        };
        let [chain, consensus, version] =
            [&status.chain_id, &status.consensus, &status.version].map(|text| sanitize(text));
        let state = match (&self.error, status.syncing) {
            (Some(_), _) => "NO RESPONSE".red().bold(),
            (None, _) if status.stall.is_some() => "STALLED".red().bold(),
            (None, _)
                if health
                    .checks
                    .iter()
                    .any(|check| check.status == CheckStatus::Failed) =>
            {
                "UNHEALTHY".red().bold()
            }
            (None, true) => "catching up".yellow(),
            (None, false) => "in sync".green(),
        };
        let age = match status.height.get() {
            0 => "none".to_owned(),
            _ => format!("{} ago", elapsed(status.time, health.time)),
        };
        let (interval, rate) = self.rates();
        let checks = health.checks.iter().map(|check| {
            let name = sanitize(&check.name);
            match check.status {
                CheckStatus::Ok => format!("{name} ok  ").green(),
                CheckStatus::Warning => format!("{name} WARNING  ").yellow(),
                CheckStatus::Failed => format!("{name} FAILED  ").red().bold(),
            }
        });
        let mut lines = vec![
            Line::from(vec![
                chain.bold(),
                format!("  {consensus}  {role}  {version}  {}", self.url).into(),
            ]),
            fields([
                ("state", state),
                ("height", status.height.to_string().into()),
                ("last block", age.into()),
            ]),
            fields([
                ("peers", status.peers.to_string().into()),
                ("mempool", status.pending.to_string().into()),
                ("block time", interval.into()),
            ]),
            fields([
                ("tx/s", rate.into()),
                ("signing", self.signing_power().into()),
                ("base fee", status.base_fee.to_string().into()),
            ]),
            std::iter::once("health  ".dim()).chain(checks).collect(),
        ];
        if self.error.is_some() {
            lines.pop();
            lines.push(Line::from(vec!["health  ".dim(), "unknown".yellow()]));
        }
        let details = health
            .checks
            .iter()
            .filter_map(|check| check.detail.as_ref());
        let problems = self
            .error
            .iter()
            .chain(details)
            .flat_map(|text| wrap(&sanitize(text), width.into()));
        lines.extend(
            problems
                .take(PROBLEM_LINES_MAX)
                .map(|line| Line::from(line).yellow()),
        );
        lines
    }

    /// Returns the mean time between the recent blocks, and their transactions per second.
    fn rates(&self) -> (String, String) {
        let Some((oldest, newer)) = self
            .sample
            .blocks
            .split_last()
            .filter(|(_, newer)| !newer.is_empty())
        else {
            return ("-".to_owned(), "-".to_owned());
        };
        let span = newer[0].time.get().saturating_sub(oldest.time.get()).max(1);
        let transactions: u64 = newer
            .iter()
            .map(|block| u64::from(block.transactions))
            .sum();
        let (interval, tenths) = (span / newer.len() as u64, transactions * 10_000 / span);
        (
            format!("{}.{:02} s", interval / 1000, interval % 1000 / 10),
            format!("{}.{}", tenths / 10, tenths % 10),
        )
    }

    /// Returns the share of the voting power that has signed recently.
    fn signing_power(&self) -> String {
        let (mut signing, mut total) = (0, 0);
        for validator in &self.sample.node.validators {
            let power = u128::from(validator.view.power.get());
            total += power;
            signing += if validator.is_signing { power } else { 0 };
        }
        percent(signing, total)
    }

    fn blocks(&self) -> Content {
        let node = &self.sample.node;
        let rows = self.sample.blocks.iter().map(|block| {
            let proposer = node
                .validators
                .iter()
                .find(|validator| validator.view.address == block.proposer);
            Row::new([
                block.height.to_string(),
                elapsed(block.time, node.health.time),
                block.transactions.to_string(),
                proposer.map_or_else(
                    || block.proposer.to_string(),
                    |validator| sanitize(&validator.view.name),
                ),
            ])
        });
        Content {
            columns: vec![
                ("HEIGHT", Length(11)),
                ("AGE", Length(7)),
                ("TXS", Length(7)),
                ("PROPOSER", Fill(1)),
            ],
            rows: rows.collect(),
        }
    }

    fn validators(&self) -> Content {
        let node = &self.sample.node;
        let total = node
            .validators
            .iter()
            .map(|validator| u128::from(validator.view.power.get()))
            .sum();
        let rows = node.validators.iter().map(|validator| {
            let link = match validator.is_connected {
                _ if node.status.validator == Some(validator.view.address) => "this node",
                true => "connected",
                false if validator.is_signing => "-",
                false => "missing",
            };
            let row = Row::new([
                sanitize(&validator.view.name),
                shorten(&validator.view.address),
                percent(validator.view.power.get().into(), total),
                validator.missed_blocks.to_string(),
                validator.missed_in_row.to_string(),
                link.to_owned(),
            ]);
            if validator.is_signing { row } else { row.red() }
        });
        Content {
            columns: vec![
                ("VALIDATOR", Fill(1)),
                ("ADDRESS", Length(14)),
                ("POWER", Length(8)),
                ("MISSED", Length(9)),
                ("STREAK", Length(9)),
                ("PEER", Length(9)),
            ],
            rows: rows.collect(),
        }
    }

    fn peers(&self) -> Content {
        let (peers, now) = (&self.sample.node.peers, self.sample.node.health.time);
        let connected = peers.connected.iter().map(|peer| {
            Row::new([
                shorten(&peer.peer),
                sanitize(&peer.address),
                if peer.outbound { "out" } else { "in" }.to_owned(),
                elapsed(peer.connected_at, now),
                peer.reputation.to_string(),
                sanitize(&peer.agent),
            ])
        });
        let banned = peers.banned.iter().map(|ban| {
            let state = format!("banned for {}", elapsed(now, ban.until));
            let none = String::new;
            Row::new([
                shorten(&ban.peer),
                state,
                none(),
                none(),
                none(),
                sanitize(&ban.reason),
            ])
            .red()
        });
        Content {
            columns: vec![
                ("PEER", Length(13)),
                ("ADDRESS", Fill(1)),
                ("DIR", Length(3)),
                ("AGE", Length(6)),
                ("SCORE", Length(5)),
                ("AGENT", Fill(1)),
            ],
            rows: connected.chain(banned).collect(),
        }
    }
}

impl Content {
    fn into_table(self, offset: usize) -> Table<'static> {
        let (names, widths): (Vec<_>, Vec<_>) = self.columns.into_iter().unzip();
        Table::new(self.rows.into_iter().skip(offset), widths).header(Row::new(names).bold())
    }
}

/// Returns a line of names and values in three columns.
fn fields(fields: [(&str, Span<'static>); 3]) -> Line<'static> {
    let spans = fields
        .into_iter()
        .zip([8, 9, 12])
        .flat_map(|((name, value), width)| {
            let padded = Span::styled(format!("{:14}", value.content), value.style);
            [format!("{name:width$}").dim(), padded]
        });
    spans.collect()
}

fn elapsed(from: TimestampMs, to: TimestampMs) -> String {
    match to.get().saturating_sub(from.get()) / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} d", seconds / 86_400),
    }
}

fn percent(part: u128, total: u128) -> String {
    let tenths = (part * 1000).checked_div(total);
    tenths.map_or("-".to_owned(), |tenths| {
        format!("{}.{} %", tenths / 10, tenths % 10)
    })
}

fn shorten(id: &impl ToString) -> String {
    id.to_string()
        .chars()
        .take(SHORT_CHARS)
        .chain(['…'])
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::commands::node_report::{BlockSummary, NodeReport};

    /// Returns a screen with 50 blocks, from a node that sends control characters.
    fn screen() -> Screen {
        let (hash, evil) = ("00".repeat(32), "\x1b[2Jevil");
        let address = pyralog_primitives::PublicKey::new([1; 32]).address();
        let status = json!({
            "version": evil, "chain_id": evil, "genesis": hash, "consensus": evil, "height": "50", "block": hash,
            "time": "50000", "state_root": hash, "oldest": "0", "syncing": false, "peers": 1, "pending": 0,
            "base_fee": "1", "validator": null,
            "suggested_tip": "0",
        });
        let peer = json!({
            "peer": hash, "address": evil, "outbound": true, "connected_at": "0", "reputation": 0, "validator": null,
            "agent": evil,
        });
        let health = json!({ "checks": [{ "name": evil, "status": "failed", "detail": evil }], "time": "50000" });
        let node = NodeReport {
            status: from_value(status).unwrap(),
            health: from_value(health).unwrap(),
            validators: Vec::new(),
            peers: from_value(
                json!({ "address": null, "connected": [peer], "banned": [], "foreign_peers": [] }),
            )
            .unwrap(),
        };
        let block = |height| BlockSummary {
            height: pyralog_primitives::Height::new(height),
            time: TimestampMs::new(height * 500),
            proposer: address,
            transactions: 3,
        };
        Screen::new(
            "http://node".to_owned(),
            Sample {
                node,
                blocks: (1..=50).rev().map(block).collect(),
            },
        )
    }

    fn draw(screen: &mut Screen, width: u16, height: u16) -> String {
        let mut buffer = Buffer::empty(Rect::new(0, 0, width, height));
        screen.draw(buffer.area, &mut buffer);
        buffer
            .content
            .iter()
            .map(ratatui::buffer::Cell::symbol)
            .collect()
    }

    #[test]
    fn small_terminal_shows_one_table_and_a_large_one_all() {
        let mut screen = screen();
        let (small, large) = (draw(&mut screen, 80, 24), draw(&mut screen, 200, 60));
        assert!(small.contains("PROPOSER") && !small.contains("AGENT"));
        assert!(
            ["PROPOSER", "STREAK", "AGENT"]
                .iter()
                .all(|column| large.contains(column))
        );
        assert!(
            small.contains("0.50 s") && small.contains("6.0 "),
            "{small}"
        );
        assert!(
            large.contains("evil") && !large.contains('\x1b') && !screen.to_text().contains('\x1b')
        );
        for (width, height) in [(0, 0), (1, 1), (20, 5), (300, 2)] {
            draw(&mut screen, width, height);
        }
    }

    #[test]
    fn scrolling_stops_at_the_last_row() {
        let mut screen = screen();
        screen.scroll(1_000);
        assert!(draw(&mut screen, 80, 24).contains("37–50 of 50"));
        screen.scroll(-1);
        assert!(draw(&mut screen, 80, 24).contains("36–49 of 50"));
    }
}
