//! Completes agent parameters with facts about this host: Debian paths in place of Red Hat paths,
//! the version of PostgreSQL, and data directories from configuration files.
//!
//! The files are read at each call, because a shared disk is only mounted while the service runs.

use std::fs;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};

use confdb::resources::debian;
use nix::unistd::User;

use super::servers::folders;
use super::{Attributes, pair};

/// Parameters that contain the path of a configuration file.
const CONFIG_FILE_PARAMETERS: [&str; 3] = ["configfile", "config", "named_config"];

/// File with the environment variables of Apache, in its configuration directory.
const ENVIRONMENT: &str = "/envvars";

/// Directory of the PostgreSQL clusters on Debian, for example `15/main/postgresql.conf`.
const POSTGRESQL_CLUSTERS: &str = "/etc/postgresql";

/// Directory of the PostgreSQL programs on Debian, for example `15/bin/pg_ctl`.
const POSTGRESQL_PROGRAMS: &str = "/usr/lib/postgresql";

/// Resource whose parameters are completed.
pub(crate) struct HostDefaults<'a> {
    /// Root directory of the host. Tests use another one.
    pub(crate) root: &'a Path,
    /// Resource type.
    pub(crate) kind: &'a str,
    pub(crate) name: &'a str,
    pub(crate) given: &'a Attributes,
}

impl HostDefaults<'_> {
    /// Returns all parameters for the agent.
    pub(crate) fn complete(&self, parameters: &[(String, String)]) -> Vec<(String, String)> {
        let mut all = Given(parameters.to_vec());
        if self.kind != "ocf" {
            self.rename(&mut all);
        }
        match self.kind {
            "apache" => self.apache(&mut all),
            "mysql" => self.mysql(&mut all),
            "named" => self.account(&mut all, &["named_user"], "named"),
            "openldap" => self.account(&mut all, &["user", "group"], "ldap"),
            "postgres-8" => self.postgres(&mut all),
            "tomcat-5" | "tomcat-6" => self.tomcat(&mut all),
            "vm" => self.machine(&mut all),
            _ => {}
        }
        all.0
    }

    /// Replaces the default path of Red Hat with that of Debian, unless the file exists.
    fn rename(&self, all: &mut Given) {
        for name in CONFIG_FILE_PARAMETERS {
            let Some(file) = all.get(name).filter(|file| !self.exists(file)) else { continue };
            let moved = file.strip_prefix("/etc/httpd/").map(|rest| format!("/etc/apache2/{rest}"));
            let own = debian::file(&file).map(str::to_owned);
            let is_default = own.is_some();
            match own.into_iter().chain(moved).find(|own| self.exists(own)) {
                Some(own) => all.set(name, own),
                // The agent has the default path of Debian itself.
                None if is_default => all.0.retain(|(known, _)| known != name),
                None => {}
            }
        }
    }

    /// Replaces the user of Debian in these parameters, if the host has only that of Red Hat.
    fn account(&self, all: &mut Given, parameters: &[&str], red_hat: &str) {
        let users = fs::read_to_string(self.path("/etc/passwd")).unwrap_or_default();
        let has = |user: &str| users.lines().any(|line| line.split(':').next() == Some(user));
        for name in parameters {
            if all.get(name).is_some_and(|user| !has(&user) && has(red_hat)) {
                all.set(name, red_hat.to_owned());
            }
        }
    }

    /// Environment variable that the agent needs in addition to its parameters.
    pub(crate) fn environment(&self, parameters: &[(String, String)]) -> Option<(String, String)> {
        let other = parameters.iter().find(|(name, _)| self.kind == "apache" && name == "envfiles");
        let folder = other?.1.strip_suffix(ENVIRONMENT)?;
        Some(pair("APACHE_CONFDIR", folder))
    }

    /// Supports further Apache instances. Debian's script `setup-instance` creates a directory for
    /// each, with the file paths in `envvars`.
    fn apache(&self, all: &mut Given) {
        let file = all.get("configfile").unwrap_or_else(|| "/etc/apache2/apache2.conf".to_owned());
        let folder = Path::new(&file).parent().unwrap_or(Path::new("")).display().to_string();
        // The agent cannot parse the port in the files of Debian, and would check port 80.
        if let Some(address) = self.listen(&folder) {
            all.or("statusurl", format!("http://{address}/server-status"));
        }
        let environment = format!("{folder}{ENVIRONMENT}");
        if folder != "/etc/apache2" && self.exists(&environment) {
            let options = all.get("options").unwrap_or_default();
            all.set("options", format!("-d {folder} {options}").trim_end().to_owned());
            all.or("envfiles", environment);
        }
    }

    /// First address that Apache listens on, unless it is port 80.
    fn listen(&self, folder: &str) -> Option<String> {
        let text = fs::read_to_string(self.path(&format!("{folder}/ports.conf"))).ok()?;
        let mut settings = text.lines().map(str::split_whitespace);
        let first = settings.find_map(|mut words| {
            words
                .next()
                .filter(|name| name.eq_ignore_ascii_case("Listen"))
                .and_then(|_| words.next())
        });
        let first = first.filter(|port| *port != "80")?;
        Some(if first.contains(':') { first.to_owned() } else { format!("localhost:{first}") })
    }

    /// Sets the paths of further MySQL instances. With its defaults the agent would start a second
    /// server on the data of Debian's instance.
    fn mysql(&self, all: &mut Given) {
        let Some(file) = all.get("config").filter(|file| file != "/etc/mysql/my.cnf") else {
            return;
        };
        let name = self.file_name();
        let setting = |key| self.setting(&file, key);
        all.set("pid", setting("pid_file").unwrap_or(format!("/run/mysqld/{name}.pid")));
        all.set("socket", setting("socket").unwrap_or(format!("/run/mysqld/{name}.sock")));
        all.set("log", setting("log_error").unwrap_or(format!("/var/log/mysql/{name}.log")));
        if let Some(folder) = setting("datadir") {
            all.set("datadir", folder);
        }
    }

    /// Sets the pid file, so that the agent finds the server. The server writes it as its own user.
    fn tomcat(&self, all: &mut Given) {
        let folder = format!("/run/resource-agents/tomcat-{}", self.file_name());
        let user = all.get("tomcat_user").and_then(|name| User::from_name(&name).ok().flatten());
        // If this fails the start fails too, and the server logs the reason.
        let _ = fs::create_dir_all(self.path(&folder));
        let _ = user.map(|user| chown(self.path(&folder), Some(user.uid.as_raw()), None));
        all.or("tomcat_name", self.file_name());
        all.or("catalina_pid", format!("{folder}/catalina.pid"));
    }

    fn postgres(&self, all: &mut Given) {
        if all.get("config").is_none() {
            all.0.retain(|(name, _)| name != "pgdata");
            let Some((version, file)) = self.cluster() else { return };
            all.set("config", file);
            all.set("pgdata", format!("/var/lib/postgresql/{version}/main"));
            all.set("logfile", format!("/var/log/postgresql/postgresql-{version}-main.log"));
        }
        let file = all.get("config").unwrap_or_default();
        if let Some(folder) = self.setting(&file, "data_directory") {
            all.set("pgdata", folder);
        }
        let version = format!("{}/PG_VERSION", all.get("pgdata").unwrap_or_default());
        // Without the data, the newest programs report what is missing.
        let version = fs::read_to_string(self.path(&version)).ok().or_else(|| self.newest());
        if let Some(version) = version {
            all.or("pgctl", format!("{POSTGRESQL_PROGRAMS}/{}/bin/pg_ctl", version.trim()));
        }
        if let Some(port) = self.setting(&file, "port") {
            all.or("pgport", port);
        }
        let sockets = self.setting(&file, "unix_socket_directories").unwrap_or_default();
        let socket = sockets.split(',').next().map(str::trim).filter(|folder| !folder.is_empty());
        all.or("socketdir", socket.unwrap_or("/var/run/postgresql").to_owned());
        all.or("logfile", format!("/var/log/postgresql/{}.log", self.file_name()));
    }

    /// Newest installed version of PostgreSQL.
    fn newest(&self) -> Option<String> {
        let versions = fs::read_dir(self.path(POSTGRESQL_PROGRAMS)).ok()?.flatten();
        let names = versions.filter_map(|entry| entry.file_name().into_string().ok());
        names.max_by_key(|version| version.parse::<u32>().unwrap_or(0))
    }

    /// Finds the PostgreSQL cluster of the Debian package: its version and configuration file.
    /// During an upgrade there are two, and the old one remains in use.
    fn cluster(&self) -> Option<(String, String)> {
        let versions = fs::read_dir(self.path(POSTGRESQL_CLUSTERS)).ok()?.flatten();
        let versions = versions.filter_map(|entry| entry.file_name().into_string().ok());
        let file = |version: &str| format!("{POSTGRESQL_CLUSTERS}/{version}/main/postgresql.conf");
        let there = versions.filter(|version| self.exists(&file(version)));
        let oldest = there.min_by_key(|version| version.parse::<u32>().unwrap_or(u32::MAX))?;
        let file = file(&oldest);
        Some((oldest, file))
    }

    /// Searches the libvirt definition of a virtual machine in several directories.
    fn machine(&self, all: &mut Given) {
        if self.given.get("xmlfile").is_some() {
            return;
        }
        let folders = folders(self.given).chain(["/etc/libvirt/qemu"]);
        let names = [format!("{}.xml", self.name), self.name.to_owned()];
        let files = folders.flat_map(|folder| {
            let folder = folder.trim_end_matches('/').to_owned();
            names.iter().map(move |name| format!("{folder}/{name}"))
        });
        if let Some(file) = files.into_iter().find(|file| self.path(file).is_file()) {
            all.set("config", file);
        }
    }

    /// Reads a setting from a file of `name = value` lines, without its quotes. The last value
    /// counts. Client sections are skipped.
    fn setting(&self, file: &str, name: &str) -> Option<String> {
        let text = fs::read_to_string(self.path(file)).ok()?;
        let mut section = "";
        let mut found = None;
        for line in text.lines().map(str::trim) {
            if line.starts_with('[') {
                section = line;
            }
            let Some((key, value)) = line.split_once('=') else { continue };
            if key.trim().replace('-', "_") != name || section.starts_with("[client") {
                continue;
            }
            let value = value.trim();
            let quoted = value.strip_prefix('\'').and_then(|rest| rest.split('\'').next());
            let plain = value.split('#').next().unwrap_or_default().trim();
            found = Some(quoted.unwrap_or(plain).to_owned()).filter(|value| !value.is_empty());
        }
        found
    }

    fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    fn exists(&self, path: &str) -> bool {
        self.path(path).exists()
    }

    /// Name of the resource, with special characters replaced for use in a file name.
    fn file_name(&self) -> String {
        let plain = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
        self.name.replace(|letter| !plain(letter), "_")
    }
}

/// Parameters under construction.
struct Given(Vec<(String, String)>);

impl Given {
    fn get(&self, name: &str) -> Option<String> {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.clone())
    }

    fn set(&mut self, name: &str, value: String) {
        match self.0.iter_mut().find(|(known, _)| known == name) {
            Some((_, old)) => *old = value,
            None => self.0.push(pair(name, value)),
        }
    }

    /// Sets a default value.
    fn or(&mut self, name: &str, value: String) {
        if self.get(name).is_none() {
            self.set(name, value);
        }
    }
}

#[cfg(test)]
mod tests;
