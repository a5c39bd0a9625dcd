//! `cluster witness`: adds a witness to the running cluster, moves to another one, or removes it.
//!
//! There are two kinds. A host name stands for `corosync-qnetd`. A URL stands for a [`store`]: a
//! bucket or `cluster-witness serve`, whose [`record`] lists the nodes that are current. Only
//! `cluster-witness` accesses a store, so these commands run it on the nodes.

pub(super) mod change;
pub(super) mod corosync;
pub(super) mod record;
pub(super) mod store;
pub(crate) mod vote;

use std::path::Path;

use clap::Subcommand;

use self::store::{StoreOptions, Target};
use super::access::AccessList;
use super::access::inventory::erase_certificate;
use super::access::witness::Witness;
use super::command::{Status, Step};
use super::flags::ChangeOptions;
use super::host_report::ReportRequest;
use super::nodes::{NodeChange, check_witness, plan_of};
use super::{Session, collect, diagnosis, node_names, plan};

#[derive(Clone, PartialEq, Eq, Debug, Subcommand)]
pub(super) enum WitnessCommand {
    /// Give a vote to a bucket or a host outside of the cluster, in place of any other witness.
    Add {
        /// Address: http://HOST/NAME for cluster-witness serve, s3://BUCKET/PATH,
        /// az://CONTAINER/PATH or gs://BUCKET/PATH. Or the name of a host with corosync-qnetd.
        #[arg(value_name = "URL|HOST")]
        #[expect(clippy::doc_markdown, reason = "this is a help text")]
        witness: String,
        #[command(flatten)]
        store_options: StoreOptions,
        #[command(flatten)]
        change_options: ChangeOptions,
    },
    /// Let the nodes decide alone again.
    Remove {
        /// Keep the credentials of this host. A setup that undoes its witness passes this.
        #[arg(long, hide = true)]
        keep_credentials: bool,
        #[command(flatten)]
        change_options: ChangeOptions,
    },
    /// The same as "cluster accept-loss".
    #[command(hide = true)]
    AcceptLoss(super::loss::LossOptions),
}

impl Session<'_, '_, '_> {
    pub(super) fn witness(&mut self, command: &WitnessCommand) -> Status {
        match command {
            WitnessCommand::Add { witness, store_options, change_options } => {
                match store_options.target(witness)? {
                    Target::Qnetd(host) => self.change_qnetd(Some(&host), *change_options),
                    Target::Store(store) => {
                        self.change_nodes(self.plan_store(&store)?, change_options.dry_run)
                    }
                }
            }
            WitnessCommand::Remove { keep_credentials, change_options } => {
                let (here, conf) = self.local_host(&[])?;
                let is_begun = !change::has_qnetd(&conf) && Path::new(&store::path(&here)).exists();
                if store::address(&conf).is_none() && !is_begun {
                    return self.change_qnetd(None, *change_options);
                }
                self.change_nodes(self.plan_no_store(*keep_credentials)?, change_options.dry_run)
            }
            WitnessCommand::AcceptLoss(options) => self.accept_loss(*options),
        }
    }

    /// Adds the `corosync-qnetd` of this host, or removes the present one.
    fn change_qnetd(&mut self, new: Option<&String>, options: ChangeOptions) -> Status {
        let (here, conf) = self.editable_host(&[])?;
        let nodes = node_names(&conf);
        let remote = self.remote(&nodes);
        let names: Vec<String> = nodes.iter().chain(new).cloned().collect();
        let request =
            ReportRequest { names: names.iter().cloned().collect(), ..ReportRequest::default() };
        let (hosts, mut findings) = collect::reports(&remote, &nodes, &request);
        let name = &conf.cluster.name;
        let (stages, result) = if let Some(host) = new {
            findings.extend(diagnosis::names::names(&hosts, &names));
            findings.extend(check_witness(&remote, host, &hosts));
            let result = format!("{host} is the witness of cluster {name}");
            (plan::change::add_witness(&here, &hosts, host), result)
        } else {
            (plan::change::remove_witness(&here, &hosts), format!("cluster {name} has no witness"))
        };
        let mut plan = plan_of(stages, findings, result);
        if new.is_none() {
            plan.steps.extend(Witness::of(&remote, &AccessList::of(&conf)).map(Witness::forget));
            plan.steps.push(Step::run(&nodes, &erase_certificate(name)));
        }
        let exchange = self.exchange_keys(&remote, &nodes, &conf).with_peers(&names[nodes.len()..]);
        plan.steps.push(exchange.only_if_used().into());
        self.change_nodes(NodeChange { plan, remote, conf, hosts }, options.dry_run)
    }
}

/// The steps that activate a configuration with another witness, and those that return from it.
pub(super) struct Switch {
    pub(super) forth: Vec<Step>,
    pub(super) back: Vec<Step>,
}
