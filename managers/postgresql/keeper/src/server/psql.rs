//! A connection to the local server, through a `psql` that keeps running. As a process of the
//! owner, it passes Debian's peer authentication.

use std::process::Stdio;

use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, ChildStdin, Command};

use super::unit::Process;
use super::{Server, output};
use crate::NAME;
use crate::error::{Error, Result};

/// No setting of the administrator may change, delay or log the queries.
const OPTIONS: &str = "-c synchronous_commit=local -c lock_timeout=500 \
    -c default_transaction_read_only=off -c search_path=pg_catalog \
    -c default_transaction_isolation=read\\ committed -c client_min_messages=error -c jit=off \
    -c log_statement=none -c log_min_duration_statement=-1 -c log_min_error_statement=panic \
    -c pg_stat_statements.track=none";

/// Only rows, no startup file, and no prompt for a password.
pub(crate) const FLAGS: &str = "-XAtqw";

/// Begins the line after each result. psql appends whether the statements have failed.
const END: &str = "cluster-end ";

pub(crate) struct Session {
    _child: Child,
    input: ChildStdin,
    /// The rows and the errors.
    output: Lines<BufReader<Receiver>>,
    has_ended: bool,
    /// The names of the prepared statements.
    prepared: Vec<&'static str>,
}

impl Server {
    /// The settings with which an administrator could end the statements of the cluster.
    pub(crate) fn timeouts(&self) -> &'static [&'static str] {
        const ALL: &[&str] = &["statement_timeout", "idle_session_timeout", "transaction_timeout"];
        if self.place.instance.version < 17 { &ALL[..2] } else { ALL }
    }
}

impl Session {
    /// A failed connection is the error of the first query.
    pub(crate) fn open(server: &Server, process: &Process) -> Result<Self> {
        Self::open_at(server, process, "postgres")
    }

    pub(crate) fn open_at(server: &Server, process: &Process, database: &str) -> Result<Self> {
        let (output, writer) = std::io::pipe()?;
        let timeouts = server.timeouts().iter().map(|it| format!(" -c {it}=0"));
        let options = timeouts.fold(OPTIONS.to_owned(), |all, it| all + &it);
        let mut child = Command::new(server.place.program("psql"))
            .arg(FLAGS)
            .env_clear()
            .envs(variables(process))
            .envs([("PGDATABASE", database), ("PGOPTIONS", &options)])
            .uid(server.owner.uid)
            .gid(server.owner.gid)
            .stdin(Stdio::piped())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .kill_on_drop(true)
            .spawn()?;
        let input = child.stdin.take().expect("it is a pipe");
        let output = BufReader::new(Receiver::from_owned_fd(output.into())?).lines();
        Ok(Self { _child: child, input, output, has_ended: false, prepared: Vec::new() })
    }

    /// Whether the connection is lost. It outlasts the error of a statement.
    pub(crate) const fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// The result of an SQL expression.
    pub(crate) async fn get<T: DeserializeOwned>(&mut self, expression: &str) -> Result<T> {
        self.read(&select(expression)).await
    }

    /// Like [`Self::get`], as a prepared statement. Planning takes longer than these queries do.
    pub(crate) async fn get_prepared<T: DeserializeOwned>(
        &mut self,
        name: &'static str,
        expression: &str,
    ) -> Result<T> {
        if !self.prepared.contains(&name) {
            self.ask(&format!("PREPARE {name} AS {}", select(expression))).await?;
            self.prepared.push(name);
        }
        self.read(&format!("EXECUTE {name}")).await
    }

    async fn read<T: DeserializeOwned>(&mut self, query: &str) -> Result<T> {
        Ok(serde_json::from_str(self.ask(query).await?.last().map_or("", String::as_str))?)
    }

    /// Runs statements in one transaction, and ignores their rows.
    pub(crate) async fn run(&mut self, statements: &str) -> Result {
        self.ask(&statements.replace(';', "\\;")).await.map(drop)
    }

    async fn ask(&mut self, text: &str) -> Result<Vec<String>> {
        // If psql has ended, its output ends too.
        let _ = self.input.write_all(format!("{text};\n\\echo {END}:ERROR\n").as_bytes()).await;
        let mut lines = Vec::new();
        self.has_ended = true;
        while let Some(line) = self.output.next_line().await? {
            if let Some(has_failed) = line.strip_prefix(END) {
                self.has_ended = false;
                if has_failed == "false" {
                    return Ok(lines);
                }
                break;
            }
            lines.push(line);
        }
        Err(Error::Program("psql".to_owned(), agents::reason(&lines.join("\n"))))
    }
}

fn select(expression: &str) -> String {
    format!("SELECT coalesce(to_jsonb(({expression})), 'null')")
}

fn variables(process: &Process) -> Vec<(String, String)> {
    let (port, host) = (process.port.to_string(), process.sockets.as_str());
    let all = [
        ("PGHOST", host),
        ("PGPORT", &port),
        ("PGDATABASE", "postgres"),
        ("PGAPPNAME", NAME),
        ("PGCLIENTENCODING", "UTF8"),
    ];
    all.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

/// The timeline that a standby replays. Only the replication protocol has it.
pub(crate) async fn replayed_timeline(server: &Server, process: &Process) -> Result<u32> {
    let arguments = [FLAGS, "--dbname=replication=database", "--command=IDENTIFY_SYSTEM"];
    let mut call = server.call("psql", arguments);
    call.variables = variables(process);
    let row = output(&call).await?;
    let timeline = row.split('|').nth(1).and_then(|it| it.parse().ok());
    timeline.ok_or_else(|| Error::Program("IDENTIFY_SYSTEM".to_owned(), row))
}
