//! `pyralog node top`: a live view of a node in the terminal.
//!
//! A thread polls the node, so that keys work while the node is slow. If the node stops responding, the screen keeps
//! the last data and shows the error.

mod screen;

use std::io::{self, IsTerminal as _};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use pyralog_terminal::{ConsoleError, Format};
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use serde::Serialize;

use self::screen::Screen;
use super::node_report::{BlockSummary, NodeReport, read_blocks};
use crate::args::ShowTop;
use crate::context::Context;
use crate::error::CliError;
use pyralog_sdk::{NodeClient, RequestError};

/// Pause between two polls of the node. Too low: load on the node. Too high: old data.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for keyboard input, which bounds the delay until new data is drawn.
const INPUT_POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Number of recent blocks. Too low: a tall terminal is half empty. Too high: a poll exceeds the limits of GraphQL.
const BLOCK_COUNT_MAX: usize = 50;
/// Number of rows that Page Up and Page Down scroll.
const PAGE_ROWS: isize = 10;

/// Data of one screen.
#[derive(Clone, Serialize)]
struct Sample {
    #[serde(flatten)]
    node: NodeReport,
    /// Recent blocks, the highest first.
    blocks: Vec<BlockSummary>,
}

impl Sample {
    /// Polls a node. Requests only the blocks that the last sample lacks.
    fn read(client: &NodeClient, last: Option<&Self>) -> Result<Self, RequestError> {
        let node = NodeReport::fetch(client)?;
        let status = &node.status;
        let known = last.filter(|last| {
            last.node.status.genesis == status.genesis && last.node.status.height <= status.height
        });
        let known_height = known.map_or(0, |known| known.node.status.height.get());
        let count = (status.height.get() - known_height).min(BLOCK_COUNT_MAX as u64);
        let mut blocks = read_blocks(client, status.height.get().saturating_add(1), count)?;
        blocks.extend(
            known
                .into_iter()
                .flat_map(|known| known.blocks.iter().cloned()),
        );
        blocks.truncate(BLOCK_COUNT_MAX);
        Ok(Self { node, blocks })
    }
}

pub(super) fn run(args: &ShowTop, context: &Context<'_>) -> Result<(), CliError> {
    let client = context.node()?;
    let mut screen = Screen::new(client.url().to_string(), Sample::read(&client, None)?);
    if args.once || context.global.output == Format::Json || !io::stdout().is_terminal() {
        return Ok(context.console.print(&screen.to_text(), &screen.sample)?);
    }
    let (sender, samples) = mpsc::sync_channel(1);
    let mut last = screen.sample.clone();
    thread::spawn(move || {
        loop {
            thread::sleep(POLL_INTERVAL);
            let sample =
                Sample::read(&client, Some(&last)).inspect(|sample| last.clone_from(sample));
            if sender.send(sample).is_err() {
                return;
            }
        }
    });
    let ended = ratatui::try_init().and_then(|terminal| interact(terminal, &mut screen, &samples));
    ratatui::restore();
    Ok(ended.map_err(ConsoleError::Stdout)?)
}

/// Draws the screen and handles keys until the user quits.
fn interact(
    mut terminal: DefaultTerminal,
    screen: &mut Screen,
    samples: &mpsc::Receiver<Result<Sample, RequestError>>,
) -> io::Result<()> {
    loop {
        terminal.draw(|frame| screen.draw(frame.area(), frame.buffer_mut()))?;
        let event = loop {
            if event::poll(INPUT_POLL_TIMEOUT)? {
                break Some(event::read()?);
            }
            if let Ok(sample) = samples.try_recv() {
                screen.on_sample(sample);
                break None;
            }
        };
        let Some(Event::Key(key)) = event else {
            continue;
        };
        match key.code {
            _ if key.kind == KeyEventKind::Release => {}
            KeyCode::Char('q') | KeyCode::Esc => return Ok(()),
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => return Ok(()),
            KeyCode::Char(digit @ '1'..='3') => screen.select(digit as usize - '1' as usize),
            KeyCode::Tab | KeyCode::Right => screen.select_next(1),
            KeyCode::BackTab | KeyCode::Left => screen.select_next(-1),
            KeyCode::Down | KeyCode::Char('j') => screen.scroll(1),
            KeyCode::Up | KeyCode::Char('k') => screen.scroll(-1),
            KeyCode::PageDown => screen.scroll(PAGE_ROWS),
            KeyCode::PageUp => screen.scroll(-PAGE_ROWS),
            _ => {}
        }
    }
}
