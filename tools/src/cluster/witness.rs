//! `cluster witness`: adds a witness to the running cluster, or removes it. A witness is a host
//! outside of the cluster that runs `corosync-qnetd` and has a vote.

use clap::Subcommand;

use super::access::AccessList;
use super::access::inventory::erase_certificate;
use super::access::witness::Witness;
use super::command::{Status, Step};
use super::flags::ChangeOptions;
use super::host_report::ReportRequest;
use super::nodes::{NodeChange, check_witness, plan_of};
use super::plan::change;
use super::{Session, collect, diagnosis, node_names};

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(super) enum WitnessCommand {
    /// Give a vote to a host outside of the cluster that runs corosync-qnetd.
    Add {
        /// Name of the host.
        host: String,
        #[command(flatten)]
        change_options: ChangeOptions,
    },
    /// Let the nodes decide alone again.
    Remove {
        #[command(flatten)]
        change_options: ChangeOptions,
    },
}

impl Session<'_, '_, '_> {
    pub(super) fn witness(&mut self, command: &WitnessCommand) -> Status {
        let (here, conf) = self.editable_host(&[])?;
        let nodes = node_names(&conf);
        let remote = self.remote(&nodes);
        let mut names = nodes.clone();
        if let WitnessCommand::Add { host, .. } = command {
            names.push(host.clone());
        }
        let request =
            ReportRequest { names: names.iter().cloned().collect(), ..ReportRequest::default() };
        let (hosts, mut findings) = collect::reports(&remote, &nodes, &request);
        let name = &conf.cluster.name;
        let (stages, result, options) = match command {
            WitnessCommand::Add { host, change_options } => {
                findings.extend(diagnosis::names::names(&hosts, &names));
                findings.extend(check_witness(&remote, host, &hosts));
                let result = format!("{host} is the witness of cluster {name}");
                (change::add_witness(&here, &hosts, host), result, change_options)
            }
            WitnessCommand::Remove { change_options } => {
                let result = format!("cluster {name} has no witness");
                (change::remove_witness(&here, &hosts), result, change_options)
            }
        };
        let mut plan = plan_of(stages, findings, result);
        if let WitnessCommand::Remove { .. } = command {
            plan.steps.extend(Witness::of(&remote, &AccessList::of(&conf)).map(Witness::forget));
            plan.steps.push(Step::run(&nodes, &erase_certificate(name)));
        }
        let new_witness = &names[nodes.len()..];
        let exchange = self.exchange_keys(&remote, &nodes, &conf).with_peers(new_witness);
        plan.steps.push(exchange.only_if_used().into());
        self.change_nodes(NodeChange { plan, remote, conf, hosts }, options.dry_run)
    }
}
