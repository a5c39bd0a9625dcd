//! Programs compile with our headers and link with our libraries. If the original headers are
//! installed, both define the same layout.

use std::path::{Path, PathBuf};
use std::process::Command;

use cluster_abi::install::{LIBRARIES, OBJECT, built, install};

/// Sizes and offsets that programs and libraries must agree on, checked by the compiler.
const LAYOUT: &str = r#"
#include <stddef.h>
#include <corosync/cfg.h>
#include <corosync/cmap.h>
#include <corosync/cpg.h>
#include <corosync/quorum.h>
#include <corosync/votequorum.h>
#define SIZE(of, size) _Static_assert(sizeof(of) == size, #of)
#define PLACE(of, in, at) _Static_assert(offsetof(of, in) == at, #of)
SIZE(struct cpg_address, 12);
SIZE(struct cpg_name, 132);
SIZE(struct cpg_iteration_description_t, 140);
SIZE(struct cpg_ring_id, 16);
SIZE(cpg_model_v1_data_t, 40);
PLACE(cpg_model_v1_data_t, flags, 32);
SIZE(struct quorum_ring_id, 16);
SIZE(quorum_model_v1_data_t, 24);
SIZE(struct votequorum_info, 292);
PLACE(struct votequorum_info, flags, 28);
SIZE(votequorum_callbacks_t, 24);
SIZE(struct cmap_notify_value, 24);
SIZE(corosync_cfg_node_address_t, 32);
SIZE(struct corosync_knet_link_status_v1, 520);
SIZE(struct corosync_cfg_node_status_v1, 4176);
_Static_assert(CS_ERR_NO_SECTIONS == 27 && CS_ERR_SECURITY == 100, "answers");
_Static_assert(CPG_REASON_PROCDOWN == 5 && CPG_TYPE_SAFE == 3, "groups");
_Static_assert(CMAP_VALUETYPE_BINARY == 12 && CMAP_TRACK_PREFIX == 8, "keys");
"#;

/// Calls one function of each library.
const PROGRAM: &str = r"
#include <corosync/cfg.h>
#include <corosync/cmap.h>
#include <corosync/cpg.h>
#include <corosync/quorum.h>
#include <corosync/votequorum.h>
int main(void)
{
    return !(cpg_finalize(7) == CS_ERR_BAD_HANDLE && quorum_finalize(7) == CS_ERR_BAD_HANDLE &&
             votequorum_finalize(7) == CS_ERR_BAD_HANDLE && cmap_finalize(7) == CS_ERR_BAD_HANDLE &&
             corosync_cfg_finalize(7) == CS_ERR_BAD_HANDLE);
}
";

/// A temporary directory, removed at the end.
struct Scratch(PathBuf);

impl Scratch {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("capi-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&path).expect("the temporary directory is writable");
        Self(path)
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.join(name);
        std::fs::write(&path, text).expect("the directory was just made");
        path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.0).expect("the directory was created by this test");
    }
}

fn cc(arguments: &[&str], file: &Path) {
    let run = Command::new("cc")
        .args(["-std=gnu11", "-Wall", "-Wextra", "-Werror"])
        .arg(file)
        .args(arguments)
        .output()
        .expect("a C compiler is installed");
    assert!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
}

#[test]
fn headers_define_the_same_struct_layout_as_the_originals() {
    let scratch = Scratch::new("layout");
    let file = scratch.write("layout.c", LAYOUT);
    let include = concat!("-I", env!("CARGO_MANIFEST_DIR"), "/include");
    cc(&["-fsyntax-only", include], &file);
    let mut headers =
        LAYOUT.lines().filter_map(|it| it.strip_prefix("#include <corosync/")?.strip_suffix('>'));
    if headers.all(|it| Path::new("/usr/include/corosync").join(it).is_file()) {
        cc(&["-fsyntax-only"], &file);
    }
}

#[test]
fn a_program_links_with_the_installed_libraries_and_runs() {
    let scratch = Scratch::new("link");
    let libraries = scratch.0.join("lib");
    install(&built().expect("cargo has built the library"), &libraries, true).unwrap();
    install(&built().unwrap(), &libraries, true).expect("installing again succeeds");
    let file = scratch.write("program.c", PROGRAM);
    let program = scratch.0.join("program");
    let (libs, include) = (format!("-L{}", libraries.display()), libraries.join("include"));
    let include = format!("-I{}", include.display());
    let out = program.to_str().unwrap();
    let all = ["-lcpg", "-lquorum", "-lvotequorum", "-lcmap", "-lcfg"];
    cc(&[&["-o", out, &include, &libs][..], &all[..]].concat(), &file);
    let needed = Command::new("readelf").arg("-d").arg(&program).output().expect("binutils");
    let needed = String::from_utf8(needed.stdout).unwrap();
    for library in &LIBRARIES[..5] {
        assert!(needed.contains(&format!("[{library}]")), "it runs with Corosync's too: {needed}");
    }
    assert!(!needed.contains(OBJECT), "{needed}");
    let run = Command::new(&program).env("LD_LIBRARY_PATH", &libraries).output().unwrap();
    assert!(run.status.success(), "{run:?}");
    assert_eq!(
        (&run.stdout[..], &run.stderr[..]),
        (&[][..], &[][..]),
        "the loader prints no warnings"
    );
}

#[test]
fn an_unknown_option_is_an_error() {
    let scratch = Scratch::new("option");
    let run = Command::new(env!("CARGO_BIN_EXE_install-libs"))
        .arg("--prefix")
        .current_dir(&scratch.0)
        .output()
        .expect("cargo has built the library");
    let output = String::from_utf8_lossy(&run.stderr);
    assert!(run.status.code() == Some(2) && output.contains("unknown option --prefix"), "{run:?}");
    assert_eq!(std::fs::read_dir(&scratch.0).expect("the directory is readable").count(), 0);
}
