//! Programs compile with the headers of `client/capi/include`, which define the same layout as the
//! original ones, and link with the shared object under the original names.

use std::path::{Path, PathBuf};
use std::process::Command;

use cluster_abi::install::{built, install};

/// Creates a directory for a test.
fn scratch(name: &str) -> PathBuf {
    let place = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::create_dir_all(&place).expect("cargo's directory for tests is writable");
    place
}

fn compile(file: &str, arguments: &[&str]) {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let run = Command::new("cc")
        .args(["-std=gnu11", "-Wall", "-Wextra", "-Werror", "-I"])
        .arg(here.join("include"))
        .arg(here.join("tests/c").join(file))
        .args(arguments)
        .output()
        .expect("linking Rust programs requires a C compiler");
    assert!(run.status.success(), "{file}: {}", String::from_utf8_lossy(&run.stderr));
}

#[test]
fn struct_layout_and_constants_match_the_originals() {
    let object = scratch("layout").join("layout.o");
    compile("layout.c", &["-c", "-o", &object.to_string_lossy()]);
}

#[test]
fn programs_built_for_the_originals_link_with_the_libraries() {
    let place = scratch("originals");
    install(&built().expect("cargo has built the library"), &place, true)
        .expect("the directory is writable");
    let program = place.join("originals");
    let paths = [place.to_string_lossy(), program.to_string_lossy()];
    let libraries = ["-lcman", "-lccs", "-lcpg"];
    compile("originals.c", &[&["-L", &paths[0]], &libraries[..], &["-o", &paths[1]]].concat());
    let run = |word: &str, more: &[&str]| {
        let run = Command::new(&program)
            .arg(word)
            .args(more)
            .env("LD_LIBRARY_PATH", &place)
            .env("CLUSTER_SOCKET", place.join("nobody.sock"))
            .output()
            .expect("the program was just linked");
        String::from_utf8_lossy(&run.stdout).into_owned()
    };
    assert_eq!(run("clustat", &[]), "Could not connect to CMAN: Connection refused\n");
    assert_eq!(run("cancelled", &["connecting"]), "connect cancelled\n");
}

#[test]
fn a_manager_links_with_the_libraries() {
    let place = scratch("manager");
    install(&built().expect("cargo has built the library"), &place, true)
        .expect("the directory is writable");
    let program = place.join("manager");
    let paths = [place.to_string_lossy(), program.to_string_lossy()];
    compile("manager.c", &["-L", &paths[0], "-lcman", "-lccs", "-o", &paths[1]]);
    // Without a daemon it prints the message that users of fence managers know.
    let run = Command::new(&program)
        .arg("info")
        .env("LD_LIBRARY_PATH", &place)
        .env("CLUSTER_SOCKET", place.join("nobody.sock"))
        .output()
        .expect("the program was just linked");
    let output = String::from_utf8_lossy(&run.stdout);
    assert_eq!((run.status.code(), &*output), (Some(1), "cman_init: Connection refused\n"));
}
