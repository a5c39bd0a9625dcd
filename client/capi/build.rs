//! Builds the version script of the shared object, and a small filter library for each original
//! library. `src/versions.rs` assigns symbols to version nodes.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

/// Version nodes of the original libraries.
const NODES: [&str; 6] = [
    "COROSYNC_CPG_1.0",
    "COROSYNC_QUORUM_1.0",
    "COROSYNC_VOTEQUORUM_1.0",
    "COROSYNC_VOTEQUORUM_1.1",
    "COROSYNC_CMAP_1.0",
    "COROSYNC_CFG_0.82",
];

/// Soname of the shared object.
const OBJECT: &str = "libcluster_abi.so.1";

fn main() -> io::Result<()> {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-changed=abi");
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("cargo sets OUT_DIR"))?;
    let out = PathBuf::from(out);
    let script = out.join("versions.map");
    let nodes: String = NODES.iter().map(|node| format!("{node} {{ }};\n")).collect();
    fs::write(&script, nodes)?;
    use_lld()?;
    println!("cargo:rustc-cdylib-link-arg=-Wl,--version-script={}", script.display());
    println!("cargo:rustc-cdylib-link-arg=-Wl,--undefined-version");
    println!("cargo:rustc-cdylib-link-arg=-Wl,-soname,{OBJECT}");
    for list in fs::read_dir("abi")? {
        let list = list?.path();
        if let Some(soname) = list.file_stem().and_then(|name| name.to_str()) {
            filter(soname, &fs::read_to_string(&list)?, &out.join(soname))?;
        }
    }
    Ok(())
}

/// Links with LLD: GNU ld refuses a second version script beside that of rustc. A toolchain from
/// rustup contains LLD, but uses it only for x86-64. Other toolchains need the package `lld`.
fn use_lld() -> io::Result<()> {
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let libraries = Command::new(rustc).args(["--print", "target-libdir"]).output()?.stdout;
    let own = Path::new(String::from_utf8_lossy(&libraries).trim()).with_file_name("bin/gcc-ld");
    println!("cargo:rustc-cdylib-link-arg=-B{}", own.display());
    println!("cargo:rustc-cdylib-link-arg=-fuse-ld=lld");
    Ok(())
}

/// Builds a library with the name and symbols of an original one, for linkers and `ldconfig`. It is
/// a *filter library*: its functions are empty, and the loader uses those of [`OBJECT`] instead.
fn filter(soname: &str, symbols: &str, library: &Path) -> io::Result<()> {
    let mut code = String::new();
    let mut versions: BTreeMap<&str, String> = BTreeMap::new();
    for function in symbols.lines().filter_map(|line| line.strip_prefix("T ")) {
        let (name, version) = function.split_once("@@").unwrap_or((function, ""));
        code += &format!("void {name}(void) {{}}\n");
        if !version.is_empty() {
            *versions.entry(version).or_default() += &format!("{name}; ");
        }
    }
    let nodes = versions.iter().map(|(version, names)| format!("{version} {{ {names}}};\n"));
    let nodes: String = nodes.collect();
    let script = library.with_extension("map");
    fs::write(&script, if nodes.is_empty() { "{ *; };" } else { &nodes })?;
    // Linking Rust programs requires a C compiler, so there is one.
    let compiler = env::var_os("RUSTC_LINKER").unwrap_or_else(|| "cc".into());
    let mut compiler = Command::new(compiler)
        .args(["-shared", "-nostdlib", "-fPIC", "-s", "-x", "c", "-", "-o"])
        .arg(library)
        .arg(format!("-Wl,-soname,{soname}"))
        .arg(format!("-Wl,-F,{OBJECT}"))
        .arg(format!("-Wl,--version-script={}", script.display()))
        .stdin(Stdio::piped())
        .spawn()?;
    if let Some(mut input) = compiler.stdin.take() {
        input.write_all(code.as_bytes())?;
    }
    let status = compiler.wait()?;
    let failed = || io::Error::other(format!("cannot make {soname}: {status}"));
    if status.success() { Ok(()) } else { Err(failed()) }
}
