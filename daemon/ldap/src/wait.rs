//! LDAP change notifications: waits until a server reports another configuration version than the
//! given one.
//!
//! This is only an optimization. Servers may support no notifications, so the caller polls as well,
//! and reads the configuration in the usual way after a change.
//!
//! Two mechanisms are supported: content synchronization (RFC 4533), which OpenLDAP provides with
//! its overlay `syncprov`, and persistent search, which 389-DS provides.

use confdb::directory::ROOT_NAME;
use confdb::directory::dn::Rdn;
use ldap3::controls::{RawControl, RefreshMode, SyncRequest};
use ldap3::{Ldap, ResultEntry, Scope};

use super::DirectoryError;
use super::fetch::{Failure, entry, open, root, within};
use super::source::Source;

/// OID of the Sync Request control (RFC 4533).
const SYNC: &str = "1.3.6.1.4.1.4203.1.9.1.1";
/// OID of the Persistent Search control.
const PERSISTENT: &str = "2.16.840.1.113730.3.4.3";
/// BER value of that control: all change types (15), `changesOnly` false, `returnECs` false.
const ALL_CHANGES: [u8; 11] = [0x30, 9, 2, 1, 15, 1, 1, 0, 1, 1, 0];

/// Attribute of the root DSE that lists the supported controls.
const SUPPORTED_CONTROLS: &str = "supportedControl";
/// Attribute of the top entry with the configuration version.
const VERSION: &str = "rhcsConfig-version";

/// Returns when the first server that supports notifications reports another version.
pub(super) async fn wait(source: &Source, known: u64) -> Result<(), DirectoryError> {
    let (mut failures, mut offered) = (Vec::new(), false);
    for url in &source.urls {
        let (connection, mut ldap) = match open(source, url).await {
            Ok(opened) => opened,
            Err(Failure::Ours(error)) => return Err(error),
            Err(Failure::Theirs(why)) => {
                // It is unknown whether this server supports notifications.
                offered = true;
                failures.push(format!("{url}: {why}"));
                continue;
            }
        };
        let outcome = listen(source, &mut ldap, &known.to_string()).await;
        connection.abort();
        match outcome {
            Ok(true) => return Ok(()),
            Ok(false) => failures.push(format!("{url}: it does not support change notifications")),
            Err(Failure::Ours(error)) => return Err(error),
            Err(Failure::Theirs(why)) => {
                offered = true;
                failures.push(format!("{url}: {why}"));
            }
        }
    }
    Err(if offered { DirectoryError::Servers(failures) } else { DirectoryError::Mute(failures) })
}

/// Waits for another version. Returns `false` if the server supports no notifications.
async fn listen(source: &Source, ldap: &mut Ldap, known: &str) -> Result<bool, Failure> {
    let abilities = abilities(source, ldap).await?;
    let Some(control) = control(&abilities) else { return Ok(false) };
    let top = source.base.child(Rdn::new("name", ROOT_NAME)).to_string();
    let (filter, wanted) = ("(objectClass=*)", vec![VERSION]);
    let search = ldap.with_controls(control).streaming_search(&top, Scope::Base, filter, wanted);
    let mut stream = within(source.patience, "search", search).await?;
    loop {
        // No timeout here: the parent process limits the total time.
        let found = stream.next().await;
        let found =
            found.map_err(|error| Failure::Theirs(format!("cannot listen: {}", root(&error))))?;
        let Some(found) = found else {
            return Err(Failure::Theirs("the server has ended the search".to_owned()));
        };
        if found.is_ref() || found.is_intermediate() {
            continue;
        }
        if values(found, VERSION)?.iter().any(|version| version != known) {
            return Ok(true);
        }
    }
}

/// Object identifiers of the controls that the server supports.
async fn abilities(source: &Source, ldap: &mut Ldap) -> Result<Vec<String>, Failure> {
    let (filter, wanted) = ("(objectClass=*)", vec![SUPPORTED_CONTROLS]);
    let search = ldap.search("", Scope::Base, filter, wanted);
    let ldap3::SearchResult(found, _) = within(source.patience, "search", search).await?;
    let mut abilities = Vec::new();
    for entry in found {
        abilities.extend(values(entry, SUPPORTED_CONTROLS)?);
    }
    Ok(abilities)
}

/// Control that requests notifications, if the server supports one.
fn control(abilities: &[String]) -> Option<RawControl> {
    let can = |oid: &str| abilities.iter().any(|ability| ability == oid);
    if can(SYNC) {
        let mode = RefreshMode::RefreshAndPersist;
        let mut control = RawControl::from(SyncRequest { mode, cookie: None, reload_hint: false });
        control.crit = true;
        Some(control)
    } else {
        let val = Some(ALL_CHANGES.to_vec());
        can(PERSISTENT).then(|| RawControl { ctype: PERSISTENT.to_owned(), crit: true, val })
    }
}

/// Values of an attribute.
fn values(found: ResultEntry, name: &str) -> Result<Vec<String>, Failure> {
    let (entry, _) = entry(found)?;
    let named = entry.attributes.into_iter().filter(|it| it.name.eq_ignore_ascii_case(name));
    Ok(named.map(|it| String::from_utf8_lossy(&it.value).into_owned()).collect())
}

#[cfg(test)]
mod tests;
