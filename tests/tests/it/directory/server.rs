//! A real OpenLDAP server for one test.

use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{fs, thread};

use tools::ldif::to_ldif;

/// Base entry.
pub(crate) const BASE: &str = "dc=tuxgeek,dc=de";
/// Distinguished name of the administrator.
pub(crate) const ADMIN: &str = "cn=admin,dc=tuxgeek,dc=de";
/// Password of the administrator.
pub(crate) const PASSWORD: &str = "secret";

pub(crate) struct Server {
    pub(crate) dir: PathBuf,
    slapd: Child,
}

impl Server {
    /// Starts a server with the schema of this project. `more` contains additional configuration
    /// lines; those after a line `AFTER` belong to the database.
    pub(crate) fn start(name: &str, more: &str) -> Self {
        Self::start_at(name, more, "")
    }

    /// The same with an additional URL to listen on.
    pub(crate) fn start_at(name: &str, more: &str, at: &str) -> Self {
        let found =
            ["/usr/sbin/slapd", "/usr/bin/ldapadd"].iter().all(|file| Path::new(file).exists());
        kit::need(found, "apt install slapd ldap-utils");
        let dir = std::env::temp_dir().join(format!("directory-{name}-{}", std::process::id()));
        fs::create_dir_all(dir.join("db")).expect("the directory is writable");
        let schema = super::tool(to_ldif, &["--schema", "openldap"]);
        fs::write(dir.join("cluster.schema"), schema).expect("the file is writable");
        let here = dir.display();
        let (more, after) = more.split_once("AFTER").unwrap_or((more, ""));
        let conf = format!(
            "include /etc/ldap/schema/core.schema\ninclude {here}/cluster.schema\n\
             modulepath /usr/lib/ldap\nmoduleload back_mdb\n{}\ndatabase mdb\nsuffix \"{BASE}\"\nrootdn \"{ADMIN}\"\n\
             rootpw {PASSWORD}\ndirectory {here}/db\nmaxsize 67108864\ndbnosync{after}\n",
            more.replace("HERE", &here.to_string())
        );
        fs::write(dir.join("slapd.conf"), conf).expect("the file is writable");
        let server = Self { slapd: slapd(&dir, at), dir };
        let root = format!(
            "dn: {BASE}\nobjectClass: dcObject\nobjectClass: organization\no: x\ndc: tuxgeek\n"
        );
        server.add(&root);
        server
    }

    pub(crate) fn file(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    pub(crate) fn url(&self) -> String {
        url(&self.dir)
    }

    /// Adds entries with `ldapadd`, as an administrator does.
    pub(crate) fn add(&self, ldif: &str) {
        let file = self.file("add.ldif");
        fs::write(&file, ldif).expect("the file is writable");
        let words = ["-x", "-D", ADMIN, "-w", PASSWORD, "-H", &self.url(), "-f", &file];
        run(Command::new("ldapadd").args(words));
    }

    /// Adds many entries while the server is stopped, which is faster.
    pub(crate) fn add_offline(&mut self, ldif: &str) {
        self.stop();
        let file = self.file("add.ldif");
        fs::write(&file, ldif).expect("the file is writable");
        let conf = self.file("slapd.conf");
        run(Command::new("/usr/sbin/slapadd").args(["-q", "-f", &conf, "-b", BASE, "-l", &file]));
        self.slapd = slapd(&self.dir, "");
    }

    /// Kills the server.
    pub(crate) fn stop(&mut self) {
        let _ = self.slapd.kill();
        let _ = self.slapd.wait();
        let _ = fs::remove_file(self.file("sock"));
    }

    /// Starts the server again with its data.
    pub(crate) fn resume(&mut self) {
        self.slapd = slapd(&self.dir, "");
    }

    /// Changes one attribute of an entry below the base entry.
    pub(crate) fn set(&self, entry: &str, attribute: &str, value: &str) {
        let change = format!(
            "dn: {entry},{BASE}\nchangetype: modify\nreplace: {attribute}\n{attribute}: {value}\n"
        );
        let file = self.file("change.ldif");
        fs::write(&file, change).expect("the file is writable");
        let words = ["-x", "-D", ADMIN, "-w", PASSWORD, "-H", &self.url(), "-f", &file];
        run(Command::new("ldapmodify").args(words));
    }

    pub(crate) fn search(&self) -> String {
        let words = ["-LLL", "-x", "-H", &self.url(), "-b", BASE];
        let file = self.file("found.ldif");
        fs::write(&file, run(Command::new("ldapsearch").args(words)))
            .expect("the file is writable");
        file
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
        let _ = fs::remove_dir_all(&self.dir);
    }
}

fn url(dir: &Path) -> String {
    format!("ldapi://{}", dir.join("sock").display().to_string().replace('/', "%2F"))
}

/// Starts a server in the foreground and waits until it accepts connections. There is no event for
/// this, and its log messages come too early, so the function polls for some milliseconds.
fn slapd(dir: &Path, at: &str) -> Child {
    let mut command = Command::new("/usr/sbin/slapd");
    command.arg("-f").arg(dir.join("slapd.conf")).args([
        "-h",
        &format!("{} {at}", url(dir)),
        "-d",
        "0",
    ]);
    let mut slapd = command.spawn().expect("it can be run");
    let end = Instant::now() + Duration::from_secs(30);
    while UnixStream::connect(dir.join("sock")).is_err() {
        let ended = slapd.try_wait().expect("it is a child process");
        assert!(ended.is_none() && Instant::now() < end, "slapd does not serve: {ended:?}");
        thread::yield_now();
    }
    slapd
}

/// Runs a program that must succeed. Returns its output.
pub(crate) fn run(command: &mut Command) -> String {
    let output = command.output().expect("it can be run");
    let (out, err) = (&output.stdout, String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{command:?}: {err}");
    String::from_utf8_lossy(out).into_owned()
}
