//! Installs the shared object under the names that programs load: `install-libs [--dev] DIRECTORY`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io};

use cluster_abi::install::{build, built, install};

const USAGE: &str = "\
usage: install-libs [--dev] DIRECTORY

Puts the cluster managers' C libraries into DIRECTORY, under the names by which programs load them;
with --dev also under those that a linker looks for, with headers in DIRECTORY/include and files for
pkg-config in DIRECTORY/pkgconfig. Run programs with LD_LIBRARY_PATH=DIRECTORY.

Where it was installed by cargo it builds them first, which takes minutes.
";

/// Installs the libraries built together with this program, or builds them first.
fn put(directory: &Path, to_build: bool) -> io::Result<()> {
    match built() {
        Err(why) if why.kind() == io::ErrorKind::NotFound => {
            let scratch = directory.join(".build");
            let done = build(&scratch).and_then(|object| install(&object, directory, to_build));
            let _ = fs::remove_dir_all(&scratch);
            done
        }
        found => install(&found?, directory, to_build),
    }
}

fn main() -> ExitCode {
    let mut to_build = false;
    let mut directory = None;
    for argument in std::env::args_os().skip(1) {
        if argument == "--dev" {
            to_build = true;
        } else if argument == "--help" || argument == "-h" {
            print!("{USAGE}");
            return ExitCode::SUCCESS;
        } else if argument == "--version" || argument == "-V" {
            println!("install-libs {}", env!("CARGO_PKG_VERSION"));
            return ExitCode::SUCCESS;
        } else if argument.as_encoded_bytes().starts_with(b"-") {
            eprint!("install-libs: unknown option {}\n\n{USAGE}", argument.display());
            return ExitCode::from(2);
        } else if directory.replace(PathBuf::from(argument)).is_some() {
            eprint!("{USAGE}");
            return ExitCode::from(2);
        }
    }
    let Some(directory) = directory else {
        eprint!("{USAGE}");
        return ExitCode::from(2);
    };
    match put(&directory, to_build) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("install-libs: cannot install into {}: {why}", directory.display());
            ExitCode::FAILURE
        }
    }
}
