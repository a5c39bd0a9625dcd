//! The file with the credentials of a bucket.
//!
//! It has lines `NAME=VALUE` with the names of the clouds' own tools, or is the JSON key of a
//! Google service account. The line `instance_credentials=yes` selects the credentials of the
//! virtual machine. Nothing else causes a request to a metadata address. The line `HTTPS_PROXY=URL`
//! selects a proxy. The environment does not, because that of a test is not that of the service.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Maximum size of the file in bytes.
const MAX_FILE: u64 = 64 << 10;

/// Name under which a JSON key is kept.
pub(super) const SERVICE_ACCOUNT: &str = "google_service_account_key";

/// Values by their names in lower case.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Credentials(BTreeMap<String, String>);

impl Credentials {
    /// Reads the file.
    ///
    /// # Errors
    /// It is unreadable or invalid. The error contains neither the path nor a part of the file.
    pub fn read(path: &Path) -> io::Result<Self> {
        Self::read_from(File::open(path)?)
    }

    /// Reads the content of such a file.
    ///
    /// # Errors
    /// As for [`Self::read`].
    pub fn read_from(source: impl Read) -> io::Result<Self> {
        let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
        let mut bytes = Vec::new();
        source.take(MAX_FILE + 1).read_to_end(&mut bytes)?;
        if u64::try_from(bytes.len()).is_ok_and(|size| size > MAX_FILE) {
            return Err(invalid(format!("it has more than the {MAX_FILE} bytes that are allowed")));
        }
        let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        let text = text.ok_or_else(|| invalid("it is not UTF-8: save it again".to_owned()))?;
        Self::parse(text.trim_start_matches('\u{feff}')).map_err(invalid)
    }

    fn parse(text: &str) -> Result<Self, String> {
        if text.trim_start().starts_with('{') {
            let key: serde_json::Value = (serde_json::from_str(text))
                .map_err(|why| format!("line {} is not valid JSON", why.line()))?;
            let endpoint = key["gcs_base_url"].as_str().unwrap_or_default();
            let values = [(SERVICE_ACCOUNT, key.to_string()), ("endpoint", endpoint.to_owned())];
            return Ok(Self(values.map(|(name, value)| (name.to_owned(), value)).into()));
        }
        let mut values = BTreeMap::new();
        for (line, number) in text.replace("\r\n", "\n").split(['\r', '\n']).zip(1..) {
            let line = line.trim();
            if line.is_empty() || line.starts_with(['#', ';', '[']) {
                continue;
            }
            let (name, value) = (line.trim_start_matches("export ").split_once('='))
                .ok_or_else(|| format!("line {number} is not NAME=VALUE"))?;
            let (name, value) = (name.trim().to_ascii_lowercase(), unquoted(value.trim()));
            // `object_store` panics if it cannot put a value into a header.
            if !name.bytes().chain(value.bytes()).all(|it| (b' '..=b'~').contains(&it)) {
                return Err(format!("line {number} has a character that is not printable ASCII"));
            }
            if values.insert(name, value.to_owned()).is_some_and(|earlier| earlier != value) {
                return Err(format!("line {number} repeats a name: keep only one profile"));
            }
        }
        Ok(Self(values))
    }

    /// The value with this name in lower case, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The values whose names contain this word, unless they are empty.
    pub(super) fn named(&self, word: &str) -> impl Iterator<Item = &str> {
        self.0.keys().filter(move |name| name.contains(word)).filter_map(|name| self.get(name))
    }

    pub(super) fn are_of_the_instance(&self) -> bool {
        self.get("instance_credentials").is_some_and(|it| it.eq_ignore_ascii_case("yes"))
    }

    /// Hides all values in a message, because a store may repeat them.
    pub(super) fn hide(&self, message: &str) -> String {
        let secrets = self.0.values().filter(|value| value.len() > 3);
        let hide = |text: String, it: &String| text.replace(it, text::secrets::HIDDEN);
        secrets.fold(message.to_owned(), hide)
    }
}

/// A value without its quotes, and without a comment after it.
fn unquoted(value: &str) -> &str {
    let quoted = |quote: char| Some(value.strip_prefix(quote)?.split_once(quote)?.0);
    let bare =
        || [" #", "\t#", " ;"].iter().fold(value, |it, mark| it.split(mark).next().unwrap_or(it));
    quoted('"').or_else(|| quoted('\'')).unwrap_or_else(bare).trim()
}

impl fmt::Debug for Credentials {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.debug_struct("Credentials").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
