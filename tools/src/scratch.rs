//! Temporary directories with a configuration, for the tests of the tools. Each test has its own,
//! and dropping it removes the directory.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use crate::loader::{Environment, HostFacts};

/// A configuration of two nodes.
pub(crate) const LISTING1: &str = include_str!("../../confdb/src/load/testdata/listing1.conf");

#[derive(Debug)]
pub(crate) struct Scratch(tempfile::TempDir);

impl Scratch {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().expect("temporary files have a place"))
    }

    /// A directory with this text as its `cluster.conf`.
    pub(crate) fn with(text: &str) -> Self {
        let scratch = Self::new();
        std::fs::write(scratch.conf(), text).expect("the directory is ours");
        scratch
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn conf(&self) -> PathBuf {
        self.path().join("cluster.conf")
    }
}

/// The environment of host `iscsi1` of [`LISTING1`], with the `cluster.conf` of this directory.
pub(crate) fn environment(scratch: &Scratch) -> Environment {
    let address = |n: u8| IpAddr::from([192, 168, 10, 10 + n]);
    let resolved = (1..=3).map(|n| (format!("iscsi{n}"), vec![address(n)])).collect();
    let facts = HostFacts { hostname: "iscsi1".to_owned(), resolved, ..HostFacts::default() };
    Environment { file: Some(scratch.conf()), facts: Some(facts), ..Environment::default() }
}

/// Output and exit status of a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Output {
    pub(crate) out: String,
    pub(crate) err: String,
    pub(crate) code: u8,
}

/// The `run` function of a tool.
type Command = fn(&[String], &Environment, &mut dyn std::io::Write, &mut dyn std::io::Write) -> u8;

/// Runs a tool with the words of this line as its arguments.
pub(crate) fn run_tool(command: Command, environment: &Environment, line: &str) -> Output {
    let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let code = command(&words, environment, &mut out, &mut err);
    let text = |bytes| String::from_utf8(bytes).expect("it is text");
    Output { out: text(out), err: text(err), code }
}
