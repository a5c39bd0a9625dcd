//! LDAP search for the configuration: tries the servers in turn until one returns it.
//!
//! Each step (connect, bind, search) has a timeout. Incomplete results are not accepted: a search
//! reference to another server is an error, and a result that the server truncated is read again in
//! parts ([`subtrees`]).

use std::future::Future;
use std::time::Duration;

use confdb::directory::dn::{Dn, DnError, Rdn};
use confdb::directory::{Attribute, Entry, ROOT_NAME};
use confdb::{Cluster, Handle, Problem, Severity, dump, load};
use ldap3::asn1::{PL, StructureTag};
use ldap3::{Ldap, LdapError, LdapResult, ResultEntry, Scope};
use tokio::task::JoinHandle;

use super::connect::connect;
use super::source::Source;
use super::{DirectoryError, subtrees};

/// Maximum number of entries: each object of a configuration tree may have a container.
const MAX_ENTRIES: usize = 2 * confdb::tree::MAX_OBJECTS;
/// Maximum total size of the attribute values in bytes.
const MAX_BYTES: usize = 16 << 20;

const TIME_LIMIT: u32 = 3;
const SIZE_LIMIT: u32 = 4;
const ADMIN_LIMIT: u32 = 11;
const NO_SUCH_OBJECT: u32 = 32;
const REFERRAL: u32 = 10;

/// Configuration of the first server that answers.
pub(super) async fn fetch(source: &Source) -> Result<String, DirectoryError> {
    let mut failures = Vec::new();
    for url in &source.urls {
        match ask(source, url).await {
            Ok(entries) => return text(url, &source.base, &entries),
            Err(Failure::Ours(error)) => return Err(error),
            Err(Failure::Theirs(why)) => failures.push(format!("{url}: {why}")),
        }
    }
    Err(DirectoryError::Servers(failures))
}

pub(super) enum Failure {
    /// The server failed. Another one may work.
    Theirs(String),
    /// A local error that is the same for all servers.
    Ours(DirectoryError),
}

async fn ask(source: &Source, url: &str) -> Result<Vec<Entry>, Failure> {
    let (connection, mut ldap) = open(source, url).await?;
    let answer = talk(source, &mut ldap).await;
    connection.abort();
    answer
}

/// Connects to a server, and binds. The task that drives the connection has to be aborted at the
/// end.
pub(super) async fn open(
    source: &Source,
    url: &str,
) -> Result<(JoinHandle<Result<(), LdapError>>, Ldap), Failure> {
    let (connection, mut ldap) = connect(source, url).await?;
    let driver = tokio::spawn(connection.drive());
    match log_in(source, &mut ldap).await {
        Ok(()) => Ok((driver, ldap)),
        Err(why) => {
            driver.abort();
            Err(why)
        }
    }
}

async fn log_in(source: &Source, ldap: &mut Ldap) -> Result<(), Failure> {
    let timeout = source.patience;
    if let Some(bind) = &source.bind {
        let bound = ldap.simple_bind(&bind.dn, &bind.password);
        let result = within(timeout, "log in", bound).await?;
        if result.rc != 0 {
            return Err(refused(&format!("log in as {}", bind.dn), &result));
        }
    }
    Ok(())
}

async fn talk(source: &Source, ldap: &mut Ldap) -> Result<Vec<Entry>, Failure> {
    let top = source.base.child(Rdn::new("name", ROOT_NAME));
    let mut answer = Answer::default();
    match answer.search(source, ldap, &top, Scope::Subtree).await? {
        SearchResult::Complete => Ok(answer.entries),
        SearchResult::LimitExceeded(_) => subtrees::read(source, ldap, &top).await,
    }
}

/// Entries that the server has returned so far, and the size of their values.
#[derive(Default)]
pub(super) struct Answer {
    pub(super) entries: Vec<Entry>,
    bytes: usize,
}

pub(super) enum SearchResult {
    /// The result is complete.
    Complete,
    /// The server's size or time limit was exceeded, with its error message.
    LimitExceeded(Failure),
}

impl Answer {
    /// Adds the results of a search. Results of a search that exceeded a limit are dropped.
    pub(super) async fn search(
        &mut self,
        source: &Source,
        ldap: &mut Ldap,
        from: &Dn,
        scope: Scope,
    ) -> Result<SearchResult, Failure> {
        let (timeout, before) = (source.patience, (self.entries.len(), self.bytes));
        let name = from.to_string();
        let search = ldap.streaming_search(&name, scope, "(objectClass=*)", vec!["*"]);
        let mut stream = within(timeout, "search", search).await?;
        while let Some(found) = within(timeout, "search", stream.next()).await? {
            if found.is_ref() {
                let why = format!(
                    "part of {from} is on another server, and referrals are not \
                                   followed"
                );
                return Err(Failure::Theirs(why));
            }
            if found.is_intermediate() {
                continue;
            }
            let (entry, size) = entry(found).map_err(Failure::from)?;
            self.bytes += size;
            if self.entries.len() >= MAX_ENTRIES || self.bytes > MAX_BYTES {
                let max = format!("{MAX_ENTRIES} entries or {MAX_BYTES} bytes");
                return Err(Failure::Theirs(format!("more than {max} below {from}")));
            }
            self.entries.push(entry);
        }
        let result = within(timeout, "search", async { Ok(stream.finish().await) }).await?;
        match result.rc {
            0 => Ok(SearchResult::Complete),
            NO_SUCH_OBJECT => Err(Failure::Theirs(format!("there is no entry {from}"))),
            TIME_LIMIT | SIZE_LIMIT | ADMIN_LIMIT => {
                self.entries.truncate(before.0);
                self.bytes = before.1;
                Ok(SearchResult::LimitExceeded(refused(&format!("search below {from}"), &result)))
            }
            _ => Err(refused(&format!("search below {from}"), &result)),
        }
    }
}

/// Runs one step with a timeout.
pub(super) async fn within<T>(
    timeout: Duration,
    step: &str,
    work: impl Future<Output = Result<T, LdapError>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(timeout, work).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(error)) => Err(Failure::Theirs(format!("cannot {step}: {}", root(&error)))),
        Err(_) => Err(Failure::Theirs(format!("cannot {step}: no answer within {timeout:?}"))),
    }
}

/// Innermost error: the outer ones only name software layers.
pub(super) fn root(error: &(dyn std::error::Error + 'static)) -> String {
    match error.source() {
        Some(inner) => root(inner),
        None => error.to_string(),
    }
}

fn refused(step: &str, result: &LdapResult) -> Failure {
    let LdapResult { rc, text, refs, .. } = result;
    let mut why = format!("cannot {step}: {}", name(*rc));
    if !text.is_empty() {
        why += &format!(": {}", text.escape_debug());
    }
    if !refs.is_empty() {
        why += &format!("; ask {}", refs.join(", ").escape_debug());
    }
    Failure::Theirs(why)
}

/// Text for an LDAP result code (RFC 4511, appendix A.1). Rare codes are printed as a number.
fn name(code: u32) -> String {
    let words = match code {
        1 => "operations error",
        2 => "protocol error",
        TIME_LIMIT => "the server's time limit is over",
        SIZE_LIMIT => "the server's size limit is exceeded",
        8 => "the server requires stronger authentication",
        REFERRAL => "another server has it",
        ADMIN_LIMIT => "a limit of the server is exceeded",
        13 => "the server requires an encrypted connection",
        34 => "the name is invalid",
        48 => "this way of logging in is not permitted",
        49 => "wrong name or password",
        50 => "not allowed",
        51 => "the server is busy",
        52 => "the server is not available",
        53 => "the server is unwilling",
        code => return format!("result {code}"),
    };
    format!("{words} ({code})")
}

/// Why the reply of a server is not an entry.
#[derive(Debug, thiserror::Error)]
pub(super) enum EntryError {
    #[error("the answer is not a valid entry")]
    Malformed,
    #[error("the answer has an invalid entry name: {0}")]
    Name(#[from] DnError),
}

impl From<EntryError> for Failure {
    fn from(error: EntryError) -> Self {
        Self::Theirs(error.to_string())
    }
}

/// Parses an entry, and returns it with the size of its values. The constructor of the LDAP library
/// panics on malformed data, so it is not used.
pub(super) fn entry(found: ResultEntry) -> Result<(Entry, usize), EntryError> {
    let mut parts = list(found.0).ok_or(EntryError::Malformed)?.into_iter();
    let dn = parts.next().and_then(text_of).ok_or(EntryError::Malformed)?;
    let dn: Dn = dn.parse()?;
    let (mut attributes, mut size) = (Vec::new(), 0);
    for attribute in parts.next().and_then(list).ok_or(EntryError::Malformed)? {
        let mut parts = list(attribute).ok_or(EntryError::Malformed)?.into_iter();
        let name = parts.next().and_then(text_of).ok_or(EntryError::Malformed)?;
        for value in parts.next().and_then(list).ok_or(EntryError::Malformed)? {
            let PL::P(value) = value.payload else { return Err(EntryError::Malformed) };
            size += value.len();
            attributes.push(Attribute { name: name.clone(), value });
        }
    }
    Ok((Entry { dn, attributes, line: None }, size))
}

fn list(tag: StructureTag) -> Option<Vec<StructureTag>> {
    match tag.payload {
        PL::C(parts) => Some(parts),
        PL::P(_) => None,
    }
}

fn text_of(tag: StructureTag) -> Option<String> {
    match tag.payload {
        PL::P(bytes) => String::from_utf8(bytes).ok(),
        PL::C(_) => None,
    }
}

/// Converts the entries to cluster.conf, if they are a valid configuration.
fn text(url: &str, base: &Dn, entries: &[Entry]) -> Result<String, DirectoryError> {
    let errors = |problems: Vec<Problem>| {
        let errors = problems.iter().filter(|problem| problem.severity == Severity::Error);
        DirectoryError::Content(errors.map(Problem::to_string).collect())
    };
    let found = load::ldap::load(url, base, entries);
    if !found.well_formed {
        return Err(errors(found.problems));
    }
    Cluster::read(&found.tree).map_err(errors)?;
    let top = found.tree.children(Handle::ROOT)[0];
    dump::to_xml(&found.tree, top)
        .map_err(|error| DirectoryError::Content(vec![format!("{url}: {error}")]))
}

#[cfg(test)]
mod tests;
