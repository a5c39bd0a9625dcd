//! `cluster apply FILE`: creates the cluster of this host, or changes it to match a description.
//!
//! The description is a `cluster.conf`. Its version and uuid are ignored. The state that operators
//! set with other commands is taken from the running cluster: standby, maintenance, the key files,
//! the access list, and disabled services without an `autostart` in the description.
//! `password_file` stands for a `password` that is read from that file.
//!
//! `cluster service disable` writes `autostart="0"`. The same setting of a description is stored as
//! `autostart="no"`, so that the next description can tell it from that state, and remove it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use confdb::boolean::parse_bool;
use confdb::cluster::alerts;
use confdb::cluster::identity::UUID;
use confdb::cluster::modes::{MAINTENANCE, STANDBY};
use confdb::diff::between;
use confdb::edit::{Document, EditError, Element};
use confdb::load::{Configuration, configuration};
use confdb::resources::TOP_LEVEL;
use confdb::{Handle, Problem, Tree};
use control::{Goal, Operation};
use health::Remedy;
use text::{operand, password};

use super::access::AccessList;
use super::backend::RealCluster;
use super::command::{Checked, Detail, Plan, Status, Step};
use super::condition::Condition;
use super::draft::Draft;
use super::edit::{Editor, finding_of};
use super::elements::{AUTOSTART, descendants, find, value};
use super::finding::{Finding, any_problem};
use super::flags::EditOptions;
use super::gate::{self, config::Words};
use super::host_report::{Host, ReportRequest};
use super::nodes::NodeChange;
use super::plan::config::{NewCluster, random_uuid, with_uuid};
use super::plan::join::key_and_witness;
use super::remote::{Testers, hostname};
use super::service::hosts::definitions;
use super::witness::store::{self, Store};
use super::{
    AGAIN, CONF, KEY, Session, access, alert, collect, live, node_names, plan, service, source,
    stop,
};
use crate::loader::{Environment, read_file};

const PASSWORD_FILE: &str = "password_file";

/// Attributes that are state: the path of their elements, and their name.
const STATE: [(&str, &str); 4] = [
    ("cluster.clusternodes.clusternode", STANDBY),
    ("cluster.rm", MAINTENANCE),
    ("cluster.cman", "keyfile"),
    ("cluster.cman", "next_keyfile"),
];

#[derive(Clone, PartialEq, Eq, Debug, Args)]
pub(super) struct ApplyOptions {
    /// A cluster.conf. Its version, standby, maintenance and key files are ignored.
    file: PathBuf,
    #[command(flatten)]
    options: EditOptions,
}

impl Session<'_, '_, '_> {
    pub(super) fn apply_description(&mut self, options: &ApplyOptions) -> Status {
        let ApplyOptions { file, options } = options;
        let description = read(file)?;
        let environment = Environment::from_env();
        if environment.uses_directory() {
            return Err(source::in_directory(&hostname()).into());
        }
        // An interrupted creation has left the first version, and perhaps no daemon.
        let is_new = !environment.file().exists()
            || self.local_host(&[]).is_ok_and(|(here, conf)| {
                let first = first_version(description.clone()).ok();
                let first = first.map(|text| with_uuid(text, conf.cluster.uuid));
                conf.cluster.config_version == 1 && !here.is_quorate() && here.report.conf == first
            });
        let (cluster, mut plan) = if is_new {
            self.plan_creation(description, options.force)?
        } else {
            let mut draft = self.draft(options.force)?;
            let plan = self.plan_update(&mut draft, description)?;
            (draft.cluster, plan)
        };
        plan.result = format!("the cluster matches {}", file.display());
        plan.recovery = AGAIN.to_owned();
        self.carry_out(&cluster, options.steps(), plan)
    }

    fn plan_creation(&self, description: Document, force: bool) -> Checked<(RealCluster, Plan)> {
        let text = first_version(description).map_err(|why| invalid(&why))?;
        let conf = parse(&text)?;
        let new_cluster = NewCluster {
            name: conf.cluster.name.clone(),
            uuid: Some(random_uuid()?),
            nodes: node_names(&conf),
            witness: key_and_witness(&conf).1,
            store: store::address(&conf).map(|it| Store::read(it, None)).transpose()?,
            text: Some(text.clone()),
            ..NewCluster::default()
        };
        let Some(here) = self.remote(&new_cluster.nodes).own().cloned() else {
            let (what, remedy) = ("it is not in the description", "run this on one of them");
            return Err(Finding::problem([hostname()], what, remedy).into());
        };
        let NodeChange { mut plan, remote, hosts, .. } = self.plan_setup(&new_cluster)?;
        plan.detail = Detail::Waits;
        plan.steps.push(stop::start_managers(&hosts));
        // After an interruption, services may run already, and use their addresses.
        if !any_problem(&plan.findings) && hosts.iter().all(|it| it.report.daemon.is_none()) {
            let testers = Testers { remote: &remote, here: &here, members: &new_cluster.nodes };
            let (findings, starts) = gate::config::check_first(testers, &conf, &text, force);
            plan.findings.extend(findings);
            plan.steps.extend(starts);
        } else if !alerts::read(&conf.tree).is_empty() {
            plan.steps.push(alert::start(&new_cluster.nodes));
        }
        plan.steps.extend(await_services(&conf));
        Ok((RealCluster::new(remote), plan))
    }

    fn plan_update(&self, draft: &mut Draft, description: Document) -> Checked<Plan> {
        let old = configuration(CONF, draft.editor.original()).map_err(refusals)?;
        let lacks_rm = find(description.tree(), "cluster.rm").is_empty();
        let text = with_state(description, &old).map_err(|why| invalid(&why))?;
        let text = access::with_list_of(draft.editor.original(), text.as_bytes());
        let text = String::from_utf8_lossy(&text);
        let new = parse(&text)?;
        if let Some(problem) = store::unproved(&old, &new) {
            return Err(problem.into());
        }
        let witness = |it| (key_and_witness(it).1, store::address(it));
        if witness(&new) != witness(&old) {
            let what = "the description has another witness than the cluster";
            let remedy = "change it first: cluster witness add, or remove";
            return Err(Finding::problem([&draft.here.name], what, remedy).into());
        }
        if let Some(node) = draft.here.members().iter().find(|it| new.cluster.node(it).is_none()) {
            let remedy = format!("remove it first: cluster remove {}", operand(node));
            let what = "it is a member, and not in the description";
            return Err(Finding::problem([node], what, remedy).into());
        }
        let has_services = !definitions(&old.tree).is_empty();
        if has_services && lacks_rm && !draft.force {
            let what = "the description has no element rm, so all services would stop";
            let remedy = "add them; to remove all services, write <rm/>";
            return Err(Finding::problem([&draft.here.name], what, remedy).into());
        }
        // Layout and comments make no new version.
        if !is_same(&old, &new) {
            draft.editor.replace(CONF, text.as_bytes(), "correct the description")?;
        }
        let mut plan = gate::config::check(draft, Words::New)?;
        follow_autostart(draft, &old.tree, &new.tree, &mut plan);
        if !draft.editor.is_changed() {
            // An earlier run may have ended before the start of the alerts.
            let (remote, members) = (&draft.cluster.remote, &draft.here.members());
            let testers = Testers { remote, here: &draft.here.name, members };
            let (_, able) = alert::check_new(testers, &Tree::new(CONF), &new.tree);
            plan.steps.extend((!able.is_empty()).then(|| alert::start(&able)));
        }
        let joins = self.plan_joins(draft, &old, &new, &mut plan)?;
        // The cluster does not match while the lock-out of an earlier run is incomplete.
        self.follow_nodes(draft, &mut plan, joins, AccessList::of(&old).pending())?;
        plan.steps.extend(await_services(&new));
        Ok(plan)
    }

    /// Lets the nodes join that are new, or have no configuration. Stopped nodes stay so.
    fn plan_joins(
        &self,
        draft: &Draft,
        old: &Configuration,
        new: &Configuration,
        update: &mut Plan,
    ) -> Checked<Vec<Step>> {
        let mut absent = node_names(new);
        absent.retain(|name| !draft.here.members().contains(name));
        let request = ReportRequest::default();
        let (reached, _) = collect::reports(&draft.cluster.remote, &absent, &request);
        let is_blank =
            |name: &String| reached.iter().any(|it| it.name == *name && it.report.conf.is_none());
        let (joining, stopped): (Vec<String>, Vec<String>) =
            absent.into_iter().partition(|it| old.cluster.node(it).is_none() || is_blank(it));
        if !stopped.is_empty() {
            let remedy = "cluster check finds the problem";
            update.findings.push(Finding::warning(&stopped, "it is not a member", remedy));
        }
        if joining.is_empty() {
            return Ok(Vec::new());
        }
        // The steps copy the new version, in which the nodes are configured.
        let text = Editor::text(&draft.editor);
        let NodeChange { mut plan, hosts, .. } = self.plan_add(&joining, |here, hosts| {
            let mut here: Host = here.clone();
            if draft.editor.is_changed() {
                here.report.conf = Some(text.clone());
            }
            plan::change::add(&here, hosts, false)
        })?;
        update.findings.extend(plan.findings);
        // After the activation, this and a repeated command take the new hosts for nodes.
        let added = Vec::from_iter(hosts.iter().filter(|it| old.cluster.node(&it.name).is_none()));
        let at = update.steps.iter().rposition(|it| matches!(it, Step::Activate(_))).unwrap_or(0);
        update.steps.splice(at..at, plan::join::set_foreign_state_aside(&added, &old.cluster));
        plan.steps.push(stop::start_managers(&hosts));
        Ok(plan.steps)
    }
}

/// Whether two texts differ only in layout and comments. The order of the resources of a service,
/// of the fence methods and devices of a node, and of the patterns of files has a meaning.
fn is_same(old: &Configuration, new: &Configuration) -> bool {
    let order = |tree: &Tree| -> BTreeMap<_, Vec<_>> {
        let content = |it: Handle| {
            let keys = tree.keys(it).iter().map(|key| (key.name.clone(), key.value.to_string()));
            (tree.name(it).to_owned(), keys.collect::<BTreeMap<_, _>>())
        };
        let entry = |it: Handle| {
            let id = (tree.name(it).to_owned(), value(tree, it, "name"));
            (id, descendants(tree, it).into_iter().map(content).collect())
        };
        let others = ["cluster.clusternodes.clusternode", "cluster.files"].map(|it| find(tree, it));
        service::plan::all(tree).into_iter().chain(others.concat()).map(entry).collect()
    };
    between(old, new).is_empty() && order(&old.tree) == order(&new.tree)
}

/// The names of the services in a tree, each with whether it starts by itself.
pub(super) fn autostarts(tree: &Tree) -> BTreeMap<String, bool> {
    let entry = |it| {
        let id = format!("{}:{}", tree.name(it), value(tree, it, "name"));
        (id, parse_bool(&value(tree, it, AUTOSTART)) != Some(false))
    };
    service::plan::all(tree).into_iter().map(entry).collect()
}

/// Starts the services that get `autostart`, as a new cluster would. Warns of all others whose
/// state differs from that attribute.
fn follow_autostart(draft: &Draft, old: &Tree, new: &Tree, plan: &mut Plan) {
    let (Ok(view), old) = (&draft.facts.services, autostarts(old)) else { return };
    let mut due = Vec::new();
    for (id, starts) in autostarts(new) {
        let mut parts = live::parts(view, &id);
        if starts {
            let off = parts.filter(|it| matches!(it.1.goal, Goal::Off | Goal::Rest));
            for (name, record) in off {
                if old.get(&id) == Some(&false) && !view.services.is_held(name) {
                    due.push(name.clone());
                    continue;
                }
                // An earlier run may also have ended between the activation and the start.
                let state = if record.goal == Goal::Off { "disabled" } else { "stopped" };
                let what = format!("{name} is {state}, although it starts by itself");
                let remedy = Remedy::Enable(name.clone()).to_string();
                plan.findings.push(Finding::warning([&draft.here.name], what, remedy));
            }
        } else if parts.any(|(name, it)| live::is_running(view, name, it)) {
            let what = format!("{id} runs, and will not start after a restart of all nodes");
            let remedy = "disable it, or remove autostart from its description";
            plan.findings.push(Finding::warning([&draft.here.name], what, remedy));
        }
    }
    plan.steps.push(Step::Attempt(due, Operation::Enable { target: None, only: false }));
}

fn await_services(conf: &Configuration) -> Option<Step> {
    (!definitions(&conf.tree).is_empty()).then_some(Step::Wait(Condition::AllRunning))
}

fn refusals(problems: Vec<Problem>) -> Vec<Finding> {
    problems.into_iter().map(|it| finding_of(it, &hostname(), true)).collect()
}

fn invalid(why: &dyn std::fmt::Display) -> Finding {
    Finding::new(why.to_string(), "correct the description")
}

/// Validates a text. Misspelled attributes and services are errors: they would have no effect.
fn parse(text: &str) -> Checked<Configuration> {
    let conf = configuration(CONF, text.as_bytes()).map_err(refusals)?;
    let mut typos = refusals(conf.warnings.iter().filter(|it| it.misspelled).cloned().collect());
    typos.extend(gate::config::ignored_elements(&conf.tree));
    if typos.is_empty() { Ok(conf) } else { Err(typos) }
}

/// Reads a description, and inserts the passwords. Their paths are relative to its directory.
fn read(file: &Path) -> Checked<Document> {
    let unreadable =
        |path: &Path, why: &io::Error| invalid(&format!("cannot read {}: {why}", path.display()));
    let text = read_file(file).map_err(|why| unreadable(file, &why))?;
    let mut document = Document::parse(&file.display().to_string(), &text).map_err(refusals)?;
    for object in descendants(document.tree(), Handle::ROOT) {
        let name = value(document.tree(), object, PASSWORD_FILE);
        let is_unusable = |key: &str| {
            let letters = key.to_ascii_lowercase().replace(['-', '_'], "");
            let is_meant = ["passwordfile", "passwdfile"].contains(&letters.as_str());
            is_meant && (key != PASSWORD_FILE || name.is_empty())
        };
        // The parameters of a resource agent may have any name.
        let keys = document.tree().keys(object).iter();
        let mut keys = keys.filter(|_| document.tree().name(object).ends_with("device"));
        if let Some(key) = keys.find(|key| is_unusable(&key.name)).map(|key| key.name.clone()) {
            let what = format!("{key} would leave a fence device without its password");
            return Err(Finding::new(what, "write password_file=\"FILE\"").into());
        }
        let is_service = TOP_LEVEL.contains(&document.tree().name(object));
        if is_service && value(document.tree(), object, AUTOSTART) == "0" {
            document.set(object, AUTOSTART, "no").map_err(|why| invalid(&why))?;
        }
        if !name.is_empty() {
            let path = file.with_file_name("").join(&name);
            let password = password::read_file(&path).map_err(|why| unreadable(&path, &why))?;
            let set = document.set(object, "password", &password);
            set.and_then(|()| document.unset(object, PASSWORD_FILE))
                .map_err(|why| invalid(&why))?;
        }
    }
    Ok(document)
}

/// Sets an attribute of all elements with this path and name. An empty value removes it. A missing
/// child of `<cluster>` is created.
fn put(
    document: &mut Document,
    path: &str,
    name: &str,
    key: &str,
    new: &str,
) -> Result<(), EditError> {
    let mut found = find(document.tree(), path);
    found.retain(|it| path == "cluster" || value(document.tree(), *it, "name") == name);
    let root = find(document.tree(), "cluster").first().copied();
    let child = path.strip_prefix("cluster.").filter(|it| !it.contains('.') && !new.is_empty());
    if let (None, Some(root), Some(child)) = (found.first(), root, child) {
        return document.append(root, &Element::new(child).key(key, new));
    }
    found.into_iter().try_for_each(|it| match new {
        "" if document.tree().key(it, key).is_none() => Ok(()),
        "" => document.unset(it, key),
        new => document.set(it, key, new),
    })
}

fn first_version(mut description: Document) -> Result<String, EditError> {
    AccessList::default().write(&mut description)?;
    put(&mut description, "cluster", "", "config_version", "1")?;
    put(&mut description, "cluster", "", UUID, "")?;
    for (path, key) in STATE.into_iter().filter(|(_, key)| *key != "keyfile") {
        for it in find(description.tree(), path) {
            let name = value(description.tree(), it, "name");
            put(&mut description, path, &name, key, "")?;
        }
    }
    put(&mut description, "cluster.cman", "", "keyfile", KEY)?;
    Ok(description.text())
}

/// The description with the version and the state of the running cluster.
fn with_state(mut description: Document, running: &Configuration) -> Result<String, EditError> {
    let (old, version) = (&running.tree, running.cluster.config_version.to_string());
    put(&mut description, "cluster", "", "config_version", &version)?;
    let uuid = running.cluster.uuid.map(|it| it.to_string());
    put(&mut description, "cluster", "", UUID, &uuid.unwrap_or_default())?;
    for (path, key) in STATE {
        for it in find(description.tree(), path) {
            let name = value(description.tree(), it, "name");
            if !find(old, path).into_iter().any(|it| value(old, it, "name") == name) {
                put(&mut description, path, &name, key, "")?;
            }
        }
        for it in find(old, path) {
            put(&mut description, path, &value(old, it, "name"), key, &value(old, it, key))?;
        }
    }
    for path in TOP_LEVEL.map(|kind| format!("cluster.rm.{kind}")) {
        for it in find(old, &path).into_iter().filter(|it| value(old, *it, AUTOSTART) == "0") {
            let (new, name) = (description.tree(), value(old, it, "name"));
            let is_silent =
                |it: Handle| value(new, it, "name") == name && new.key(it, AUTOSTART).is_none();
            if find(new, &path).into_iter().any(is_silent) {
                put(&mut description, &path, &name, AUTOSTART, "0")?;
            }
        }
    }
    Ok(description.text())
}

#[cfg(test)]
mod tests {
    use super::*;

    const DESCRIPTION: &str = r#"<cluster name="c"><clusternodes><clusternode name="a" nodeid="1"/>
        <clusternode name="b" nodeid="2" standby="1"/></clusternodes><fencedevices>
        <fencedevice name="f" agent="fence_apc" password_file="secret"/></fencedevices>
        <rm><service name="x"/><service name="y" autostart="1"/></rm></cluster>"#;

    #[test]
    fn words_that_would_drop_a_service_or_a_password_are_errors() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("cluster.xml");
        std::fs::write(dir.path().join("secret"), "a").unwrap();
        for (right, wrong, error) in [
            ("<service name=\"x", "<Service name=\"x", "rm has no element Service"),
            ("<rm>", "<rm><services/>", "rm has no element services"),
            ("password_file", "password-file", "password-file would leave"),
            ("password_file", "Passwd_file", "Passwd_file would leave"),
            ("\"secret\"", "\"\"", "password_file would leave"),
        ] {
            std::fs::write(&file, DESCRIPTION.replace(right, wrong)).unwrap();
            let found = read(&file).and_then(|it| parse(&first_version(it).unwrap()).map(drop));
            assert!(found.unwrap_err().iter().any(|it| it.what.starts_with(error)), "{wrong}");
        }
    }

    #[test]
    fn any_description_after_any_other_gives_the_same_configuration() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("cluster.xml");
        std::fs::write(dir.path().join("secret"), "a").unwrap();
        let all = [
            ("", ""),
            ("\"x\"", "\"x\" autostart=\"0\""),
            ("autostart=\"1\"", "autostart=\"0\""),
            ("<rm>", "<cman next_keyfile=\"/a\"/><rm maintenance=\"1\">"),
            (" standby=\"1\"", ""),
            (" password_file=\"secret\"", ""),
            ("<service name=\"x\"/>", ""),
        ]
        .map(|(old, new)| {
            std::fs::write(&file, DESCRIPTION.replacen(old, new, 1)).unwrap();
            read(&file).unwrap()
        });
        let created = |it: &Document| parse(&first_version(it.clone()).unwrap()).unwrap();
        for (earlier, later) in all.iter().flat_map(|one| all.iter().map(move |it| (one, it))) {
            let changed = parse(&with_state(later.clone(), &created(earlier)).unwrap()).unwrap();
            let difference = between(&created(later), &changed);
            assert!(difference.is_empty(), "{}\n{:?}", earlier.text(), difference.changes);
        }
    }

    #[test]
    fn the_state_comes_from_the_cluster_and_the_password_from_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("cluster.xml");
        std::fs::write(&file, DESCRIPTION).unwrap();
        assert!(read(&file).unwrap_err()[0].what.starts_with("cannot read "));
        std::fs::write(dir.path().join("secret"), "a<b\r\n").unwrap();
        let description = read(&file).unwrap();
        let first = first_version(description.clone()).unwrap();
        assert!(first.contains("password=\"a&lt;b\"") && !first.contains(PASSWORD_FILE), "{first}");

        assert!(!first.contains(STANDBY), "{first}");

        let running = first
            .replace("nodeid=\"1\"", "standby=\"1\" nodeid=\"1\"")
            .replace(
                "<rm><service name=\"x\"",
                "<rm maintenance=\"1\"><service name=\"x\" autostart=\"0\"",
            )
            .replace(KEY, "/etc/cluster/key2")
            .replace("config_version=\"1\"", &format!("config_version=\"9\" uuid=\"{:032}\"", 7));
        let changes = |running: &str| {
            let old = parse(running).unwrap();
            let new = parse(&with_state(description.clone(), &old).unwrap()).unwrap();
            between(&old, &new).changes.into_iter().map(|it| it.path).collect::<Vec<_>>()
        };
        assert_eq!(changes(&running), [""; 0]);
        let others = running.replace("autostart=\"1\"", "autostart=\"0\"").replace("a&lt;b", "old");
        assert_eq!(changes(&others).len(), 2, "{:?}", changes(&others));
    }
}
