//! Measurements, printed as a readable line and as JSON with the same values.

use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::path::Path;

/// One measurement: names and values in the order of insertion.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Measurement {
    what: &'static str,
    fields: Vec<(&'static str, Value)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Value {
    Count(u64),
    /// A number with two decimals.
    Hundredths(u64),
    Text(&'static str),
}

impl Measurement {
    #[must_use]
    pub const fn new(what: &'static str) -> Self {
        Self { what, fields: Vec::new() }
    }

    pub fn count(&mut self, name: &'static str, value: impl TryInto<u64>) -> &mut Self {
        let value = value.try_into().unwrap_or(u64::MAX);
        self.fields.push((name, Value::Count(value)));
        self
    }

    /// Adds a number that is given in hundredths.
    pub fn hundredths(&mut self, name: &'static str, value: u64) -> &mut Self {
        self.fields.push((name, Value::Hundredths(value)));
        self
    }

    /// Adds a text. It must not contain characters that JSON escapes.
    pub fn text(&mut self, name: &'static str, value: &'static str) -> &mut Self {
        self.fields.push((name, Value::Text(value)));
        self
    }

    /// Formats a readable line.
    #[must_use]
    pub fn line(&self) -> String {
        let mut line = format!("{:<12}", self.what);
        for (name, value) in &self.fields {
            write!(line, " {name} {}", value.plain()).expect("writing to a string cannot fail");
        }
        line
    }

    /// Formats a JSON object.
    #[must_use]
    pub fn json(&self) -> String {
        let mut json = format!("{{\"bench\":\"{}\"", self.what);
        for (name, value) in &self.fields {
            let quote = if matches!(value, Value::Text(_)) { "\"" } else { "" };
            write!(json, ",\"{name}\":{quote}{}{quote}", value.plain())
                .expect("writing to a string cannot fail");
        }
        json.push('}');
        json
    }
}

impl Value {
    fn plain(&self) -> String {
        match self {
            Self::Count(count) => count.to_string(),
            Self::Hundredths(amount) => format!("{}.{:02}", amount / 100, amount % 100),
            Self::Text(text) => (*text).to_owned(),
        }
    }
}

/// Writes measurements to standard output, and to a file if one is given.
#[derive(Debug)]
pub struct Journal {
    file: Option<File>,
    /// Failed measurements with their reasons, to be printed at the end.
    pub failures: Vec<String>,
}

impl Journal {
    /// Opens the file for appending, if there is one.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn new(path: Option<&Path>) -> Result<Self, String> {
        let open = |path: &Path| {
            let file = OpenOptions::new().create(true).append(true).open(path);
            file.map_err(|error| format!("{}: {error}", path.display()))
        };
        Ok(Self { file: path.map(open).transpose()?, failures: Vec::new() })
    }

    /// Prints why a run has failed, and keeps the first line for the end. Returns the number of the
    /// failure.
    pub fn fail(&mut self, run: &str, why: &str) -> usize {
        let number = self.failures.len() + 1;
        eprintln!("bench: failure {number}: {run}: {why}");
        self.failures.push(format!("{run}: {}", why.lines().next().unwrap_or_default()));
        number
    }

    /// Prints a measurement as a line and as JSON, and appends the JSON to the file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn note(&mut self, record: &Measurement) -> Result<(), String> {
        let json = record.json();
        println!("{}\n{json}", record.line());
        match &mut self.file {
            None => Ok(()),
            Some(file) => writeln!(file, "{json}").map_err(|error| format!("--json: {error}")),
        }
    }
}

/// Median; the upper one for an even number of values, and zero for none.
#[must_use]
pub fn median(values: impl IntoIterator<Item = u64>) -> u64 {
    let mut values: Vec<u64> = values.into_iter().collect();
    values.sort_unstable();
    values.get(values.len() / 2).copied().unwrap_or(0)
}

/// Rate per second of `count` events in `nanos` nanoseconds.
#[must_use]
pub fn per_second(count: u64, nanos: u128) -> u64 {
    let amount = u128::from(count) * 1_000_000_000 / nanos.max(1);
    u64::try_from(amount).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
