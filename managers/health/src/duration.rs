//! Durations as text.

/// A duration as text, in its largest unit: "40 s", "12 min", "3 h" or "5 days".
#[must_use]
pub fn duration(seconds: i64) -> String {
    match seconds.max(0) {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds @ 7_200..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// A text, followed by the time since its start if that is known.
pub(crate) fn with_duration(text: &str, since: Option<i64>, now: i64) -> String {
    match since {
        Some(since) => format!("{text}, for {}", duration(now - since)),
        None => text.to_owned(),
    }
}
