//! Installing the shared object under the names that programs load.
//!
//! Each file is written under a temporary name and then renamed, so that programs never see a
//! partial update. Besides the object, there is one small filter library for each original library.
//! It has the original name and symbols, for `ldconfig` and linkers, and the loader redirects its
//! functions to the object. So programs built with these libraries depend on `libcpg.so.4`, like
//! those built with Corosync, and also run there.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use os::file::{DEFAULT, replace, replace_with, with_suffix};

/// File name of the shared object in the build directory.
pub const BUILT: &str = "libcluster_abi.so";

/// Installed file name of the shared object, which is its soname.
pub const OBJECT: &str = "libcluster_abi.so.1";

/// Original libraries that the object replaces.
pub const LIBRARIES: [&str; 7] = [
    "libcpg.so.4",
    "libquorum.so.5",
    "libvotequorum.so.8",
    "libcmap.so.4",
    "libcfg.so.7",
    "libcman.so.3",
    "libccs.so.3",
];

/// Content of the filter libraries, in the same order.
const FILES: [&[u8]; 7] = [
    include_bytes!(concat!(env!("OUT_DIR"), "/libcpg.so.4")),
    include_bytes!(concat!(env!("OUT_DIR"), "/libquorum.so.5")),
    include_bytes!(concat!(env!("OUT_DIR"), "/libvotequorum.so.8")),
    include_bytes!(concat!(env!("OUT_DIR"), "/libcmap.so.4")),
    include_bytes!(concat!(env!("OUT_DIR"), "/libcfg.so.7")),
    include_bytes!(concat!(env!("OUT_DIR"), "/libcman.so.3")),
    include_bytes!(concat!(env!("OUT_DIR"), "/libccs.so.3")),
];

/// Additional files for building programs, with their paths relative to the libraries.
const TO_BUILD: [(&str, &str); 15] = [
    ("include/libcman.h", include_str!("../include/libcman.h")),
    ("include/ccs.h", include_str!("../include/ccs.h")),
    ("include/corosync/corotypes.h", include_str!("../include/corosync/corotypes.h")),
    ("include/corosync/cpg.h", include_str!("../include/corosync/cpg.h")),
    ("include/corosync/quorum.h", include_str!("../include/corosync/quorum.h")),
    ("include/corosync/votequorum.h", include_str!("../include/corosync/votequorum.h")),
    ("include/corosync/cmap.h", include_str!("../include/corosync/cmap.h")),
    ("include/corosync/cfg.h", include_str!("../include/corosync/cfg.h")),
    ("pkgconfig/libcman.pc", include_str!("../pkgconfig/libcman.pc")),
    ("pkgconfig/libccs.pc", include_str!("../pkgconfig/libccs.pc")),
    ("pkgconfig/libcpg.pc", include_str!("../pkgconfig/libcpg.pc")),
    ("pkgconfig/libquorum.pc", include_str!("../pkgconfig/libquorum.pc")),
    ("pkgconfig/libvotequorum.pc", include_str!("../pkgconfig/libvotequorum.pc")),
    ("pkgconfig/libcmap.pc", include_str!("../pkgconfig/libcmap.pc")),
    ("pkgconfig/libcfg.pc", include_str!("../pkgconfig/libcfg.pc")),
];

/// Installs `object` and the filter libraries into `directory`, which is created if necessary. With
/// `to_build`, it also installs names for the linker, headers and files for `pkg-config`.
///
/// # Errors
/// Errors of the file system.
pub fn install(object: &Path, directory: &Path, to_build: bool) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    place(&directory.join(OBJECT), |beside| {
        fs::copy(object, beside)?;
        fs::File::open(beside)?.sync_all()
    })?;
    for (library, file) in LIBRARIES.into_iter().zip(FILES) {
        replace(&directory.join(library), DEFAULT, file)?;
        if to_build {
            let name = library.split_inclusive(".so").next().unwrap_or(library);
            place(&directory.join(name), |beside| std::os::unix::fs::symlink(library, beside))?;
        }
    }
    for (name, content) in TO_BUILD.iter().filter(|_| to_build) {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        fs::write(path, content)?;
    }
    Ok(())
}

/// Builds the shared object from the source of this program, below `scratch`. This is needed after
/// `cargo install`, which keeps only the programs.
///
/// # Errors
/// The source or cargo is missing, or the build fails. Cargo prints the reason to standard error.
pub fn build(scratch: &Path) -> io::Result<PathBuf> {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml");
    if !manifest.exists() {
        let text = format!("its source is gone: there is no {}", manifest.display());
        return Err(io::Error::new(io::ErrorKind::NotFound, text));
    }
    // A separate profile is needed, because a panic must not abort the program that uses the
    // library.
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--lib", "--profile", "abi", "--manifest-path"]).arg(manifest);
    let status = cargo.arg("--target-dir").arg(scratch).status()?;
    if !status.success() {
        return Err(io::Error::other(format!("cargo build: {status}")));
    }
    Ok(scratch.join("abi").join(BUILT))
}

/// Returns the shared object that was built together with this program.
///
/// # Errors
/// The object is not in the directory of this program.
pub fn built() -> io::Result<PathBuf> {
    let program = std::env::current_exe()?;
    let near = program.ancestors().skip(1).take(2);
    // Cargo writes one of them, depending on its arguments. The newest one counts.
    near.flat_map(|directory| [directory.join(BUILT), directory.join("deps").join(BUILT)])
        .filter_map(|path| Some((fs::metadata(&path).ok()?.modified().ok()?, path)))
        .max()
        .map(|(_, path)| path)
        .ok_or_else(|| {
            let text = format!("there is no {BUILT} beside {}", program.display());
            io::Error::new(io::ErrorKind::NotFound, text)
        })
}

/// Creates a file under a temporary name, and renames it.
fn place(path: &Path, make: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    replace_with(path, &with_suffix(path, ".new"), make)
}
