//! Finds errors in the files of the administrator that would stop the next start of a server.

use std::path::{Path, PathBuf};

use super::Server;
use super::psql::Session;
use crate::error::{Error, Result, at};

/// PostgreSQL 15 includes no other files, and has no column `file_name`.
const INVALID_RULE: &str = "SELECT coalesce(to_jsonb(rule) ->> 'file_name',
        current_setting('hba_file')) || ', line ' || line_number
    FROM pg_hba_file_rules rule WHERE error IS NOT NULL LIMIT 1";

/// The place of an error in `pg_hba.conf` as it is now.
pub(crate) async fn invalid_rule(session: &mut Session) -> Result<Option<String>> {
    session.get(INVALID_RULE).await
}

impl Server {
    /// Fails for an invalid setting, or a missing library or file for TLS.
    pub(crate) async fn check_settings(&self) -> Result {
        let (libraries, search, ssl, certificate, key, authorities) = tokio::try_join!(
            self.setting("shared_preload_libraries"),
            self.setting("dynamic_library_path"),
            self.setting("ssl"),
            self.setting("ssl_cert_file"),
            self.setting("ssl_key_file"),
            self.setting("ssl_ca_file"),
        )?;
        // A thread of the owner lacks the group that may see Debian's key. No file is opened.
        let directory = self.place.program("").with_file_name("lib");
        if let Some(name) = missing_library(&libraries, &search, &directory, &self.data) {
            return Err(Error::Obstacle(format!("the preloaded library {name} is missing")));
        }
        let files = [certificate, key, authorities];
        let files = files.iter().filter(|it| ssl == "on" && !it.is_empty());
        let find = |path: PathBuf| path.metadata().map(drop).map_err(at(&path));
        files.map(|it| self.data.join(it)).try_for_each(find)
    }
}

/// `search` is the value of `dynamic_library_path`, and `directory` that of `$libdir`.
fn missing_library<'l>(
    list: &'l str,
    search: &str,
    directory: &Path,
    data: &Path,
) -> Option<&'l str> {
    let exists = |path: String| {
        let path = path.replacen("$libdir", &directory.display().to_string(), 1);
        data.join(format!("{path}.so")).is_file() || data.join(path).is_file()
    };
    let is_found = |name: &str| {
        let is_in = |place| exists(format!("{place}/{name}"));
        if name.contains('/') { exists(name.to_owned()) } else { search.split(':').any(is_in) }
    };
    let mut names = list.split(',').map(|it| it.trim().trim_matches('"'));
    names.find(|it| !it.is_empty() && !is_found(it))
}
