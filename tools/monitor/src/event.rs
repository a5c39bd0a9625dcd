//! An event of the cluster, as the page lists it and the hooks receive it.

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Event {
    /// When the monitor noticed it, Unix time.
    pub at: i64,
    /// Identifier for programs, such as the name of a [`health::picture::Kind`].
    pub kind: &'static str,
    /// Whether the event is a problem.
    pub trouble: bool,
    /// Names of the affected nodes.
    pub nodes: Vec<String>,
    /// Event and its cause, in one line.
    pub text: String,
}
