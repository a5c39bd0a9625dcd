//! `cman_top`: live display of the cluster in a terminal, started by `cman_tool top`. It keeps
//! running while the daemon is down, and restores the terminal on exit.

mod view;
mod wrap;

use std::io;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyModifiers};
use ratatui::layout::{Constraint, Layout};
use ratatui::style::Stylize;
use ratatui::text::Line;
use ratatui::widgets::Paragraph;
use ratatui::{DefaultTerminal, Frame};
use tools::cman::Environment;

use self::view::Screen;

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

const PAGE_LINES: u16 = 20;

const USAGE: &str = "\
Shows the cluster live, as the daemon of this node sees it. Started by \"cman_tool top\".

Usage: cman_top

Options:
  -h, --help     Print help
  -V, --version  Print version
";

fn main() -> ExitCode {
    match std::env::args().nth(1).as_deref() {
        None => {}
        Some("-h" | "--help") => {
            print!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        Some("-V" | "--version") => {
            println!("cman_top {}", env!("CARGO_PKG_VERSION"));
            return ExitCode::SUCCESS;
        }
        Some(other) => {
            eprintln!("cman_top: unexpected argument {other:?}\n\n{USAGE}");
            return ExitCode::FAILURE;
        }
    }
    let ended = ratatui::try_init().and_then(|mut terminal| {
        let ended = show(Screen::new(&Environment::from_env()), &mut terminal);
        ratatui::restore();
        ended
    });
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("cman_top: {why}");
            ExitCode::FAILURE
        }
    }
}

fn show(mut view: Screen, terminal: &mut DefaultTerminal) -> io::Result<()> {
    let mut offset: u16 = 0;
    loop {
        view.refresh();
        let next = Instant::now() + REFRESH_INTERVAL;
        loop {
            terminal.draw(|frame| offset = draw(&view, offset, frame))?;
            if !event::poll(next.saturating_duration_since(Instant::now()))? {
                break;
            }
            let Event::Key(key) = event::read()? else { continue };
            if is_quit_key(key) {
                return Ok(());
            }
            offset = scroll_by_key(offset, key.code);
        }
    }
}

/// Draws the lines from `offset` on, above a status line at the bottom. Returns the offset, reduced
/// so that the lines fill the screen.
fn draw(view: &Screen, offset: u16, frame: &mut Frame<'_>) -> u16 {
    let parts = Layout::vertical([Constraint::Fill(1), Constraint::Length(1)]);
    let [body, foot] = parts.areas(frame.area());
    let lines = view.lines(body.width.into());
    let max_offset = u16::try_from(lines.len()).unwrap_or(u16::MAX).saturating_sub(body.height);
    let offset = offset.min(max_offset);
    frame.render_widget(Paragraph::new(lines).scroll((offset, 0)), body);
    let more = if offset < max_offset { ", more below" } else { "" };
    let help = format!("{}  q quits, arrow keys scroll{more}", view.at());
    frame.render_widget(Line::from(help).reversed(), foot);
    offset
}

/// `q`, Esc or Ctrl-C. The terminal is in raw mode, so Ctrl-C sends no signal.
fn is_quit_key(key: KeyEvent) -> bool {
    let control = key.modifiers.contains(KeyModifiers::CONTROL);
    matches!(key.code, KeyCode::Char('q') | KeyCode::Esc)
        || control && matches!(key.code, KeyCode::Char('c'))
}

fn scroll_by_key(offset: u16, key: KeyCode) -> u16 {
    let by = |key| if key == KeyCode::PageUp || key == KeyCode::PageDown { PAGE_LINES } else { 1 };
    if key == KeyCode::Up || key == KeyCode::PageUp {
        offset.saturating_sub(by(key))
    } else if key == KeyCode::Down || key == KeyCode::PageDown {
        offset.saturating_add(by(key))
    } else {
        offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_quit_and_scroll() {
        assert!(is_quit_key(KeyEvent::new(KeyCode::Char('q'), KeyModifiers::NONE)));
        assert!(is_quit_key(KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL)));
        assert!(!is_quit_key(KeyEvent::new(KeyCode::Char('c'), KeyModifiers::NONE)));
        assert_eq!(scroll_by_key(scroll_by_key(0, KeyCode::PageDown), KeyCode::Up), PAGE_LINES - 1);
        assert_eq!(scroll_by_key(0, KeyCode::Up), 0);
    }
}
