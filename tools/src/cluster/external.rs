//! Subcommands that are programs of other packages: `cluster files` and `cluster memory-root`.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// A program, and the remedy if it is missing.
pub(super) struct Program(&'static str, &'static str);

pub(super) const FILES: Program = Program("cluster-files", "install the package cluster-files");

pub(super) const MEMORY_ROOT: Program =
    Program("cluster-memory-root", "it is part of the package fenced: apt install ./fenced_*.deb");

impl Program {
    /// Replaces this process with the program. Returns only on failure.
    pub(super) fn exec(&self, arguments: &[OsString], json: bool) -> io::Error {
        let Self(name, remedy) = *self;
        let why = Command::new(name).args(json.then_some("--json")).args(arguments).exec();
        if why.kind() == ErrorKind::NotFound {
            return io::Error::other(text::for_this_system(remedy));
        }
        io::Error::other(format!("cannot start {name}: {why}"))
    }
}
