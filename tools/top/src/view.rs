//! The content of the screen: latest state of the cluster, and recent events. While the daemon is
//! down, the state stays on the screen, marked as old.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::Duration;

use client::Connection;
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::Line;
use tools::cman::cluster_view::ClusterView;
use tools::cman::{Environment, top};

use crate::wrap::wrap_line;

const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

const MAX_EVENTS: usize = 100;

#[derive(Debug)]
pub(crate) struct Screen {
    socket: PathBuf,
    daemon: Option<Connection>,
    cluster: Option<ClusterView>,
    /// Set while the daemon does not reply.
    away: Option<String>,
    /// The newest first.
    events: VecDeque<String>,
    /// Time of the last query.
    at: String,
}

impl Screen {
    pub(crate) fn new(environment: &Environment) -> Self {
        Self {
            socket: environment.socket(),
            daemon: None,
            cluster: None,
            away: None,
            events: VecDeque::new(),
            at: String::new(),
        }
    }

    /// Queries the daemon and the managers.
    pub(crate) fn refresh(&mut self) {
        self.at = Zoned::now().strftime("%H:%M:%S").to_string();
        self.away = self.query().err().map(|why| {
            if !why.is_harmless() {
                self.daemon = None;
            }
            why.to_string()
        });
    }

    fn query(&mut self) -> Result<(), client::Error> {
        let first = self.daemon.is_none();
        let daemon = match &mut self.daemon {
            Some(daemon) => daemon,
            none => match Connection::open_within(&self.socket, "cman_top", Some(REPLY_TIMEOUT)) {
                Ok(daemon) => none.insert(daemon),
                Err(why) => {
                    let cluster = ClusterView::corosync().ok_or(why)?;
                    let before = self.cluster.as_ref();
                    let was_corosync = before.is_some_and(|it| it.picture.status.is_corosync());
                    self.show(cluster, !was_corosync);
                    return Ok(());
                }
            },
        };
        let cluster = ClusterView::query(daemon, &self.socket)?;
        self.show(cluster, first);
        Ok(())
    }

    /// Replaces the state. `first` marks the first reply of a daemon.
    fn show(&mut self, cluster: ClusterView, first: bool) {
        // A restarted daemon has no history, so a comparison would report all nodes as new.
        if let Some(before) = self.cluster.as_ref().filter(|_| !first) {
            for news in cluster.picture.news(&before.picture) {
                self.events.push_front(format!("{}  {}", self.at, news.text));
            }
            self.events.truncate(MAX_EVENTS);
        }
        self.cluster = Some(cluster);
    }

    /// Local time of the last query.
    pub(crate) fn at(&self) -> &str {
        &self.at
    }

    /// The lines to display, wrapped at `width` characters.
    pub(crate) fn lines(&self, width: usize) -> Vec<Line<'static>> {
        let mut lines = Vec::new();
        if let Some(why) = &self.away {
            let text = format!("The cluster daemon does not answer, showing the last state: {why}");
            lines.push(top::Line::new(&text, true));
        }
        if let Some(cluster) = &self.cluster {
            let now = Timestamp::now().as_second();
            lines.extend(top::lines(cluster, &TimeZone::system(), now));
        }
        lines.push(top::Line::new("", false));
        lines.extend(self.events.iter().map(|event| top::Line::new(event, false)));
        let trouble = Style::new().fg(Color::LightRed).add_modifier(Modifier::BOLD);
        let styled = |line: top::Line| {
            let style = if line.trouble { trouble } else { Style::new() };
            wrap_line(&line.text, width).into_iter().map(move |piece| Line::styled(piece, style))
        };
        lines.into_iter().flat_map(styled).collect()
    }
}
