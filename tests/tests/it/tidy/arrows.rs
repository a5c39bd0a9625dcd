//! Dependencies between the crates, as cargo reports them. `ARCHITECTURE.md` draws the same arrows.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use serde_json::Value;

use super::{nothing, root};

/// These depend on no other crate, and every crate may use them.
const LEAVES: [&str; 2] = ["os", "text"];

/// Every crate with the crates that it may depend on, directly or through them. A row names only
/// crates of earlier rows.
const ARROWS: &[(&str, &[&str])] = &[
    ("os", &[]),
    ("text", &[]),
    ("totem", &[]),
    ("quorum", &["totem"]),
    ("confdb", &[]),
    ("stack", &["confdb", "quorum"]),
    ("client", &[]),
    ("capi", &["client", "confdb"]),
    ("testbed", &[]),
    ("daemon", &["client", "stack", "testbed"]),
    ("ldap", &["daemon"]),
    ("witness", &["confdb", "quorum"]),
    ("clusterd", &["daemon", "witness"]),
    ("clusterd-admin", &["clusterd"]),
    ("agents", &[]),
    ("runtime", &["client"]),
    ("health", &["client"]),
    ("lease", &["runtime", "confdb"]),
    ("postgresql", &["runtime"]),
    ("cluster-postgresql", &["agents", "confdb", "postgresql"]),
    ("cluster-commit", &[]),
    ("resources", &["agents", "lease", "postgresql"]),
    ("qdisk", &["agents", "runtime", "confdb"]),
    ("fence", &["agents", "lease", "health"]),
    ("memroot", &["fence"]),
    ("services", &["fence", "resources"]),
    ("control", &["memroot", "services"]),
    ("cluster-witness", &["services", "witness"]),
    ("tools", &["control", "totem"]),
    ("top", &["tools"]),
    ("files", &["agents", "confdb", "health", "runtime"]),
    ("monitor", &["control"]),
    ("kit", &[]),
    // The lab and the simulator do not depend on each other, so that a change of one does not
    // rebuild the other.
    ("lab", &["client", "confdb", "kit", "testbed"]),
    ("simulator", &["daemon", "kit"]),
    ("races", &["daemon", "lab"]),
    ("kernel", &["fence", "lab"]),
    ("failover", &["cluster-witness", "daemon"]),
    ("fuzz", &["cluster-witness", "clusterd", "files", "monitor", "qdisk", "simulator", "tools"]),
    ("world", &[]),
    ("tests", &["races", "simulator"]),
];

pub(super) struct Crate {
    name: String,
    /// Relative to the workspace.
    pub(super) directory: String,
    /// Crates of the workspace, without those that only its tests use.
    dependencies: Vec<String>,
    programs: Vec<String>,
}

impl Crate {
    fn from_metadata(package: &Value) -> Self {
        let text = |value: &Value| value.as_str().expect("cargo prints a string").to_owned();
        let manifest = text(&package["manifest_path"]);
        let directory = Path::new(&manifest).parent().and_then(|it| it.strip_prefix(root()).ok());
        let dependencies = package["dependencies"].as_array().expect("cargo prints a list").iter();
        let own = dependencies.filter(|it| it["path"].is_string() && it["kind"] != "dev");
        let targets = package["targets"].as_array().expect("cargo prints a list").iter();
        Self {
            programs: targets
                .filter(|it| it["kind"][0] == "bin")
                .map(|it| text(&it["name"]))
                .collect(),
            name: text(&package["name"]),
            directory: directory.expect("it is in the workspace").display().to_string(),
            dependencies: own.map(|it| text(&it["name"])).collect(),
        }
    }

    fn is_shipped(&self) -> bool {
        !Path::new(&self.directory).starts_with("tests")
    }
}

/// The members of the workspace.
pub(super) fn crates() -> &'static [Crate] {
    static CRATES: OnceLock<Vec<Crate>> = OnceLock::new();
    CRATES.get_or_init(|| {
        let json = cargo(&["metadata", "--no-deps", "--format-version=1"]);
        let metadata: Value = serde_json::from_str(&json).expect("cargo prints JSON");
        let packages = metadata["packages"].as_array().expect("cargo prints a list");
        packages.iter().map(Crate::from_metadata).collect()
    })
}

fn cargo(words: &[&str]) -> String {
    let ran =
        Command::new(env!("CARGO")).args(words).current_dir(root()).output().expect("cargo runs");
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).expect("cargo prints text")
}

/// The tests of the packages take their programs from a build of the whole workspace.
#[test]
fn the_build_of_a_release_has_all_programs_of_the_packages() {
    let read = |path| std::fs::read_to_string(root().join(path)).unwrap();
    let (build, stage) = (read("packaging/build"), read("packaging/stage").replace("\\\n", ""));
    let words = Vec::from_iter(build.split_whitespace());
    let built = crates().iter().filter(|it| words.windows(2).any(|two| two == ["-p", &it.name]));
    let built = BTreeSet::from_iter(built.flat_map(|it| &it.programs).map(String::as_str));
    let lines = stage.lines().filter_map(|it| it.strip_prefix("programs "));
    let staged = BTreeSet::from_iter(lines.flat_map(str::split_whitespace));
    assert!(staged.contains("rgmanager"));
    let missing = Vec::from_iter(staged.difference(&built).map(ToString::to_string));
    nothing(&missing, "add their crates to packaging/build");
}

#[test]
fn crates_depend_only_on_lower_layers() {
    let mut allowed: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (name, direct) in ARROWS {
        let indirect = direct.iter().flat_map(|it| allowed[it].clone());
        let leaves = LEAVES.into_iter().filter(|_| !LEAVES.contains(name));
        allowed.insert(name, indirect.chain(direct.iter().copied()).chain(leaves).collect());
    }
    let mut found = Vec::new();
    for Crate { name, dependencies, .. } in crates() {
        let below = allowed.remove(name.as_str()).unwrap_or_else(|| panic!("{name} has no row"));
        let others = dependencies.iter().filter(|it| !below.contains(it.as_str()));
        found.extend(others.map(|other| format!("{name} depends on {other}")));
    }
    nothing(&found, "these arrows are not in the architecture");
    assert_eq!(allowed, BTreeMap::new(), "these rows have no crate");
}

#[test]
fn nothing_that_ships_depends_on_a_crate_of_the_tests() {
    let is_test = |name: &&String| crates().iter().any(|it| it.name == **name && !it.is_shipped());
    let mut found = Vec::new();
    for Crate { name, dependencies, .. } in crates().iter().filter(|it| it.is_shipped()) {
        found.extend(dependencies.iter().filter(is_test).map(|it| format!("{name} uses {it}")));
    }
    nothing(&found, "move this code out of tests/");
}

#[test]
fn the_library_compiles_nothing_that_only_the_program_needs() {
    let options = ["--locked", "--all-features", "--edges=no-dev", "--prefix=none"];
    let tree = cargo(&[&["tree", "--package=clusterd"][..], &options[..]].concat());
    let packages: BTreeSet<&str> = tree.lines().filter_map(|it| it.split(' ').next()).collect();
    assert!(packages.contains("daemon"), "{tree}");
    // The demo does not compile without `testbed`.
    for name in ["clap", "sd-notify", "testbed"] {
        assert!(!packages.contains(name), "the library depends on {name}:\n{tree}");
    }
}

#[test]
fn the_library_does_not_change_the_json_or_the_clock_of_an_application() {
    let options = ["--locked", "--no-default-features", "--features=witness", "--edges=no-dev"];
    let tree = cargo(&[&["tree", "--package=clusterd", "--format={p} {f}"][..], &options].concat());
    assert!(tree.contains("serde_json") && tree.contains("tokio"), "{tree}");
    for feature in ["preserve_order", "test-util"] {
        assert!(!tree.contains(feature), "the library turns on {feature}:\n{tree}");
    }
}
