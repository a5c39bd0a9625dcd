//! The locales and files that the primary uses, and that a host needs before its first copy.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::host::{Obstacles, obstacle};
use super::psql::Session;
use super::unit::Process;
use super::{Server, call};
use crate::error::Result;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Needs {
    locales: BTreeSet<String>,
    /// Keys, certificates, libraries and extensions.
    files: BTreeSet<PathBuf>,
}

impl Needs {
    pub(crate) async fn read(server: &Server, process: &Process) -> Result<Self> {
        let version = server.place.instance.version;
        let query = format!(
            "jsonb_build_object(
                'locales', ARRAY(SELECT datcollate FROM pg_database
                    UNION SELECT datctype FROM pg_database
                    UNION SELECT collcollate FROM pg_collation WHERE collprovider = 'c' AND oid IN (
                        SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)
                    UNION SELECT setting FROM pg_settings
                        WHERE name LIKE 'lc\\_%' AND setting <> ''),
                'files', ARRAY(SELECT setting FROM pg_settings
                        WHERE name LIKE 'ssl%\\_file' AND setting LIKE '/%'
                    UNION SELECT '/usr/share/postgresql/{version}/extension/'
                        || extname || '.control' FROM pg_extension
                    UNION SELECT CASE WHEN library LIKE '/%' THEN ''
                            ELSE '/usr/lib/postgresql/{version}/lib/' END
                        || regexp_replace(library, '^[$]libdir/|[.]so$', '', 'g') || '.so'
                        FROM pg_settings, regexp_split_to_table(setting, '[\\s,\"]+') library
                        WHERE name ~ '^(shared|session)_preload_libraries$' AND library <> ''))"
        );
        let databases =
            "ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit > -2)";
        let databases: Vec<String> = Session::open(server, process)?.get(databases).await?;
        let mut all = Self::default();
        for database in databases {
            let needs: Self = Session::open_at(server, process, &database)?.get(&query).await?;
            all.locales.extend(needs.locales);
            all.files.extend(needs.files);
        }
        // A file that the primary lacks too, or finds elsewhere, is not needed.
        all.files.retain(|it| it.exists());
        Ok(all)
    }

    /// Those that this host lacks.
    pub(crate) async fn missing(&self) -> Obstacles {
        let mut found = Vec::new();
        for locale in &self.locales {
            let mut probe = call("locale", ["charmap"]);
            probe.variables.push(("LC_ALL".to_owned(), locale.clone()));
            if !agents::run(&probe).await.stderr.text().is_empty() {
                let what = format!("it lacks the locale {locale}");
                found.push(obstacle(what, "dpkg-reconfigure locales"));
            }
        }
        for file in self.files.iter().filter(|it| !it.exists()) {
            let what = format!("it lacks {}", file.display());
            found.push(obstacle(what, "install it, as on the primary"));
        }
        found
    }
}
