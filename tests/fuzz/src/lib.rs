//! Fuzz targets: one for each parser of this project that reads files, disks, peers or users.
//!
//! No input may cause a panic, a hang or unbounded memory. The test of this crate runs each target
//! on its seeds and on some mutations of them. `tests/fuzzer` runs them with libFuzzer.

mod codec;
mod configuration;
mod hosts;
mod http;
mod ipc;
mod library;
mod managers;
mod ring;
mod synchronization;

use std::fs;
use std::path::Path;

use tempfile::TempDir;

/// Valid inputs of a target.
pub type Seeds = Vec<Vec<u8>>;

/// A parser, or some related ones.
#[derive(Debug)]
pub struct Target {
    pub name: &'static str,
    /// Returns whether the parser accepts the input. Panics if a property is violated.
    pub run: fn(&[u8]) -> bool,
    pub seeds: fn() -> Seeds,
}

fn targets() -> impl Iterator<Item = &'static Target> {
    let all = [
        configuration::TARGETS,
        hosts::TARGETS,
        http::TARGETS,
        ipc::TARGETS,
        library::TARGETS,
        managers::TARGETS,
        ring::TARGETS,
        synchronization::TARGETS,
    ];
    all.into_iter().flatten()
}

/// Returns the target that `FUZZ_TARGET` names. Without that variable, it writes the seeds of each
/// target to the directory `seeds/NAME`, and ends the process.
#[must_use]
pub fn select_or_write_seeds() -> &'static Target {
    if let Ok(name) = std::env::var("FUZZ_TARGET") {
        return targets().find(|it| it.name == name).expect("FUZZ_TARGET names a target");
    }
    for target in targets() {
        let directory = Path::new("seeds").join(target.name);
        fs::create_dir_all(&directory).expect("the current directory is writable");
        for (number, seed) in (target.seeds)().iter().enumerate() {
            fs::write(directory.join(number.to_string()), seed).expect("the disk has room");
        }
    }
    std::process::exit(0)
}

fn texts(samples: &[&str]) -> Seeds {
    samples.iter().map(|text| text.as_bytes().to_vec()).collect()
}

/// A new directory in which each of these files has the same content.
fn directory_with(names: &[&str], content: &[u8]) -> TempDir {
    let directory = tempfile::tempdir().expect("the temporary directory is writable");
    for name in names {
        fs::write(directory.path().join(name), content).expect("the disk has room");
    }
    directory
}

#[cfg(test)]
mod tests;
