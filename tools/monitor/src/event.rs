//! An event of the cluster, as the page lists it and the hooks receive it.

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// When the monitor noticed it, Unix time.
    pub at: i64,
    /// Identifier for programs: one of [`KINDS`] or [`client::picture::Kind`].
    pub kind: &'static str,
    /// Whether the event is a problem.
    pub trouble: bool,
    /// Names of the affected nodes.
    pub nodes: Vec<String>,
    /// Event and its cause, in one line.
    pub text: String,
}

/// Kinds of events, in addition to those of [`client::picture::Kind`].
pub const KINDS: [&str; 10] = [
    "daemon_answers",
    "daemon_gone",
    "fence_wanted",
    "fence_done",
    "fence_failed",
    "fence_trouble",
    "service_started",
    "service_stopped",
    "service_recovering",
    "service_failed",
];
