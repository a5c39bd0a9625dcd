//! Reads a configuration that exceeds the size limit of the LDAP server (500 entries by default in
//! OpenLDAP).
//!
//! A subtree search that exceeds the limit is replaced by searches of the subtrees one level below.
//! If the top entry, which contains the version, differs before and after, the configuration has
//! changed in the meantime and the result is rejected.

use confdb::directory::Entry;
use confdb::directory::dn::Dn;
use ldap3::{Ldap, Scope};

use super::fetch::{Answer, Failure, SearchResult};
use super::source::Source;

/// Advice for the operator if even the children of one entry exceed the limit.
const LIMIT_ADVICE: &str = "allow this login more entries, with `limits` in OpenLDAP's slapd.conf \
                      (olcLimits in cn=config) or nsslapd-sizelimit in 389-DS";

/// All entries of the subtree `top`, read by several searches.
pub(super) async fn read(
    source: &Source,
    ldap: &mut Ldap,
    top: &Dn,
) -> Result<Vec<Entry>, Failure> {
    let first = one(source, ldap, top).await?;
    let mut all = Answer::default();
    let mut waiting = vec![top.clone()];
    while let Some(part) = waiting.pop() {
        let is_top = part == *top;
        if !is_top && whole(all.search(source, ldap, &part, Scope::Subtree).await?).is_ok() {
            continue;
        }
        whole(all.search(source, ldap, &part, Scope::Base).await?)?;
        let mut below = Answer::default();
        whole(below.search(source, ldap, &part, Scope::OneLevel).await?)?;
        waiting.extend(below.entries.into_iter().map(|entry| entry.dn));
    }
    if one(source, ldap, top).await? != first {
        let why = "the configuration changed while it was read in parts: ask again";
        return Err(Failure::Theirs(why.to_owned()));
    }
    Ok(all.entries)
}

async fn one(source: &Source, ldap: &mut Ldap, name: &Dn) -> Result<Vec<Entry>, Failure> {
    let mut answer = Answer::default();
    whole(answer.search(source, ldap, name, Scope::Base).await?)?;
    Ok(answer.entries)
}

/// Turns an exceeded limit into an error with the advice.
fn whole(ended: SearchResult) -> Result<(), Failure> {
    match ended {
        SearchResult::Complete => Ok(()),
        SearchResult::LimitExceeded(Failure::Theirs(why)) => {
            Err(Failure::Theirs(format!("{why}: {LIMIT_ADVICE}")))
        }
        SearchResult::LimitExceeded(ours) => Err(ours),
    }
}
