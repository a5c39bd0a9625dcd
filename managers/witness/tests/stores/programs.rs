//! Starts `cluster-witness` and other programs.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::{env, thread};

use witness::Address;
use witness::credentials::Credentials;
use witness::store::{Object, Store};

/// Names another build of the program. `packaging/static-witness` sets it.
pub(crate) const PROGRAM: &str = "WITNESS_PROGRAM";

pub(crate) fn program() -> Command {
    Command::new(env::var(PROGRAM).as_deref().unwrap_or(env!("CARGO_BIN_EXE_cluster-witness")))
}

/// A process that ends with this value.
pub(crate) struct Running(pub(crate) Child);

impl Running {
    /// Starts a program, and returns its first line on standard error, and the further ones.
    pub(crate) fn start(command: &mut Command) -> (Self, String, BufReader<ChildStderr>) {
        let mut child = Self(command.stderr(Stdio::piped()).spawn().unwrap());
        let (mut log, mut line) = (BufReader::new(child.0.stderr.take().unwrap()), String::new());
        log.read_line(&mut line).unwrap();
        (child, line, log)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) struct Server {
    pub(crate) process: Running,
    pub(crate) authority: String,
    pub(crate) log: BufReader<ChildStderr>,
}

impl Server {
    pub(crate) fn start(directory: &Path, options: &[&str]) -> Self {
        let mut command = program();
        command.arg("serve").arg(directory).args(["--listen", "127.0.0.1:0"]).args(options);
        let (process, line, log) = Running::start(&mut command);
        assert!(line.starts_with("serving"), "{line}");
        Self { process, authority: line.split_whitespace().last().unwrap().to_owned(), log }
    }

    pub(crate) fn place(&self, name: &str) -> Place {
        Place { url: format!("http://{}/{name}", self.authority), ..Place::default() }
    }
}

/// What a node needs to reach a witness.
#[derive(Clone, Default)]
pub(crate) struct Place {
    pub(crate) url: String,
    pub(crate) endpoint: Option<String>,
    pub(crate) credentials: String,
    /// A file with the certificate of a private authority.
    pub(crate) authority: Option<String>,
}

impl Place {
    pub(crate) fn store(&self, object: Object) -> Store {
        let address = Address::new(&self.url, self.endpoint.as_deref(), None).unwrap();
        let credentials = Credentials::read_from(self.credentials.as_bytes()).unwrap();
        Store::new(&address, object, &credentials).unwrap()
    }

    /// Runs `cluster-witness test`, and returns the token or the message.
    pub(crate) fn test(&self, options: &[&str]) -> Result<String, String> {
        // This proxy never replies, and must be ignored.
        let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
        let (input, mut writer) = std::io::pipe().unwrap();
        writer.write_all(self.credentials.as_bytes()).unwrap();
        drop(writer);
        let mut command = program();
        command.args(["test", &self.url, "--credentials", "-"]).args(options).stdin(input);
        command.args(self.endpoint.iter().flat_map(|it| ["--endpoint", it]));
        let proxies = ["ALL_PROXY", "HTTP_PROXY", "HTTPS_PROXY"];
        command.envs(proxies.map(|it| (it, format!("http://{}", proxy.local_addr().unwrap()))));
        command.env_remove("NO_PROXY").env_remove("no_proxy");
        command.envs(self.authority.iter().map(|it| ("SSL_CERT_FILE", it)));
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(text.lines().count(), 1, "{text}");
        if output.status.success() { Ok(text.trim().to_owned()) } else { Err(text) }
    }
}

/// Whether a shell command succeeds.
pub(crate) fn shell(command: &str) -> bool {
    Command::new("sh").args(["-c", command]).stdout(Stdio::null()).status().unwrap().success()
}

/// Returns true in namespaces that have only a loopback interface and mounts of their own.
/// Elsewhere, runs the calling test again in such namespaces, and returns false.
pub(crate) fn is_isolated(programs: &[&str]) -> bool {
    const MARK: &str = "WITNESS_ISOLATED";
    if env::var_os(MARK).is_some() {
        return true;
    }
    kit::need(shell("unshare --net true"), "run as root");
    for program in programs {
        kit::need(shell(&format!("command -v {program}")), format!("{program}: run tests/stores"));
    }
    let mut command = Command::new("unshare");
    command.args(["--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c"]);
    command.args([r#"ip link set lo up && "$@""#, "-"]).arg(env::current_exe().unwrap());
    command
        .args(["--include-ignored", "--exact", thread::current().name().unwrap()])
        .env(MARK, "1");
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && text.contains(" 1 passed"), "{text}");
    false
}
