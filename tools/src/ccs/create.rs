//! `ccs_tool create`: writes a skeleton of a new `cluster.conf`. An existing file is never
//! replaced.

use confdb::cluster::identity::check_cluster_name;
use confdb::cluster::nodes::MAX_NODES;
use confdb::edit::escaped;
use serde_json::json;

use super::options::Command;
use super::skeleton::Skeleton;
use super::store::Store;
use super::{Context, Failure};

pub(super) fn run(context: &mut Context<'_>) -> Result<(), Failure> {
    let options = context.options;
    let [name] = &options.operands[..] else {
        return Err(Failure::usage("the name of the cluster is missing", Command::Create));
    };
    check_cluster_name(name).map_err(Failure::line)?;
    let two_node = options.has('2');
    let nodes = match options.value('n') {
        None => u32::from(two_node) * 2,
        Some(text) => text
            .parse()
            .ok()
            .filter(|nodes| usize::try_from(*nodes).is_ok_and(|nodes| nodes <= MAX_NODES))
            .ok_or_else(|| {
                Failure::line(format_args!("{text} is not a number of nodes up to {MAX_NODES}"))
            })?,
    };
    if two_node && nodes != 2 {
        let why = format!("-2 requires 2 nodes, not {nodes}");
        return Err(Failure::line(why));
    }
    let name = escaped(name).map_err(Failure::line)?;
    let agent = options.value('f').map(escaped).transpose().map_err(Failure::line)?;
    let skeleton = Skeleton { name: &name, two_node, nodes, agent: agent.as_deref() };
    let file = context.file();
    Store::create(&file, &skeleton.text())?;
    if options.json {
        context.print_json(&json!({ "file": file.display().to_string(), "config_version": 1 }))?;
    }
    Ok(())
}
