//! A witness with a URL: its options, its credentials, and the proof that it works from each node.
//!
//! Credentials travel only through standard input, and are no part of any step that is printed.

use std::fmt;
use std::path::{Path, PathBuf};

use clap::Args;
use confdb::Configuration;
use confdb::cluster::ring::Key;
use confdb::witness::{Address, EXIT_INVALID_CREDENTIALS, Kind};

use super::vote;
use crate::cluster::command::Step;
use crate::cluster::execute::write_command;
use crate::cluster::finding::{Finding, list};
use crate::cluster::host_report::Host;
use crate::cluster::plan::witness::SECRET;
use crate::cluster::plan::{HostTask, STEP_TIMEOUT, shell_quote};
use crate::cluster::remote::{Remote, RemoteError};
use crate::loader::{Environment, read_file};

/// Seconds for the test of a store: each of its five races may take a minute.
const TEST_TIMEOUT: u32 = 360;

/// Name of the file with the credentials, beside the configuration.
pub(in crate::cluster) const CREDENTIALS: &str = "witness.credentials";

/// The content of that file which selects the credentials of the virtual machine.
const OF_THE_INSTANCE: &str = "instance_credentials=yes\n";

/// Options of a witness in a bucket.
#[derive(Clone, PartialEq, Eq, Debug, Default, Args)]
pub(in crate::cluster) struct StoreOptions {
    /// File with the credentials of the bucket. Default: /etc/cluster/witness.credentials.
    #[arg(long, value_name = "FILE", requires = "witness")]
    credentials: Option<PathBuf>,
    /// Let each node use the credentials of its virtual machine for the bucket.
    #[arg(long, conflicts_with = "credentials", requires = "witness")]
    instance_credentials: bool,
    /// Server of the bucket, if it is not that of the cloud.
    #[arg(long, value_name = "URL", requires = "witness")]
    endpoint: Option<String>,
    /// Region of an S3 bucket.
    #[arg(long, requires = "witness")]
    region: Option<String>,
}

/// The witness that a command line names.
#[derive(Debug)]
pub(in crate::cluster) enum Target {
    /// The name of a host with `corosync-qnetd`.
    Qnetd(String),
    Store(Store),
}

impl StoreOptions {
    /// The host with `corosync-qnetd` and the store of a new cluster, which has at most one.
    pub(in crate::cluster) fn of_setup(
        &self,
        witness: Option<&str>,
    ) -> Result<(Option<String>, Option<Store>), Finding> {
        Ok(match witness.map(|it| self.target(it)).transpose()? {
            Some(Target::Qnetd(host)) => (Some(host), None),
            Some(Target::Store(store)) => (None, Some(store)),
            None => (None, None),
        })
    }

    pub(in crate::cluster) fn target(&self, witness: &str) -> Result<Target, Finding> {
        let has_credentials = self.credentials.is_some() || self.instance_credentials;
        let unused = || {
            let what = "only a bucket has credentials, an endpoint or a region";
            Finding::new(what, "leave these options out, or write s3://BUCKET/PATH")
        };
        if !witness.contains('/') {
            return (*self == Self::default())
                .then(|| Target::Qnetd(witness.to_owned()))
                .ok_or_else(unused);
        }
        let address = Address::new(witness, self.endpoint.as_deref(), self.region.as_deref())
            .map_err(|why| Finding::new(why.to_string(), "correct the address of the witness"))?;
        if address.kind == Kind::Server && has_credentials {
            return Err(unused());
        }
        let store = if self.instance_credentials {
            Store { address, credentials: Some(OF_THE_INSTANCE.into()), file: PathBuf::new() }
        } else {
            Store::read(address, self.credentials.as_deref())?
        };
        Ok(Target::Store(store))
    }
}

/// The address of a witness, with the credentials of a bucket.
#[derive(Clone, PartialEq, Eq)]
pub(in crate::cluster) struct Store {
    pub(in crate::cluster) address: Address,
    credentials: Option<Vec<u8>>,
    /// The source of the credentials on this host, for error messages.
    file: PathBuf,
}

/// The content that a test must find in the store.
enum Expected {
    Anything,
    NoRecord,
    /// The token of the previous test.
    Token(String),
}

impl fmt::Debug for Store {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.debug_struct("Store").field("address", &self.address).finish_non_exhaustive()
    }
}

impl Store {
    /// Reads the credentials of a bucket from `file`, or else from the file of this host.
    pub(in crate::cluster) fn read(address: Address, file: Option<&Path>) -> Result<Self, Finding> {
        let own = Environment::from_env().file().with_file_name(CREDENTIALS);
        let file = file.unwrap_or(&own);
        let credentials = (address.kind != Kind::Server).then(|| read_file(file)).transpose();
        let credentials = credentials.map_err(|why| {
            let what = format!("cannot read the credentials in {}: {why}", file.display());
            Finding::new(what, "see /usr/share/doc/clusterd/docs/witness-stores.md")
        })?;
        Ok(Self { address, credentials, file: file.to_path_buf() })
    }

    /// The problems that keep these hosts from using the store. If there is no other, each host in
    /// turn proves that the store refuses a stale write, and finds the token of the previous host.
    /// For a cluster that `is_new`, the store must have no record.
    pub(in crate::cluster) fn check(
        &self,
        remote: &Remote,
        hosts: &[Host],
        conf: &Configuration,
        is_new: bool,
    ) -> Vec<Finding> {
        let mut problems = Vec::from_iter(vote::not_installed(hosts));
        if let [node] = conf.cluster.nodes.as_slice() {
            let what = "a single node gains nothing from a witness, and would depend on it";
            let remedy = "add the witness when there is a second node";
            problems.push(Finding::problem([&node.name], what, remedy));
        }
        if matches!(conf.cluster.ring.key, Key::Name(_)) && !hosts.iter().all(Host::has_agreed_key)
        {
            let what = "the cluster has no secret key, so anybody could sign its record";
            let remedy = "see \"Change the key\" in /usr/share/doc/clusterd/docs/operations.md";
            problems.push(Finding::problem(hosts.iter().map(|it| &it.name), what, remedy));
        }
        if problems.is_empty() {
            let first = if is_new { Expected::NoRecord } else { Expected::Anything };
            problems.extend(self.prove_in_turn(remote, hosts, first));
        }
        problems
    }

    /// The first failure of the test on these hosts. The first host must find `first`.
    fn prove_in_turn(&self, remote: &Remote, hosts: &[Host], first: Expected) -> Option<Finding> {
        let prove = |expected: Expected, host: &Host| {
            self.prove(remote, &host.name, &expected).map(Expected::Token)
        };
        hosts.iter().try_fold(first, prove).err()
    }

    /// Runs the test on a host. Returns the token that it has left in the store.
    fn prove(&self, remote: &Remote, host: &str, expected: &Expected) -> Result<String, Finding> {
        let mut line = format!("cluster-witness test {}", arguments(&self.address));
        line.extend(self.credentials.as_ref().map(|_| " --credentials -"));
        line.extend(match expected {
            Expected::Anything => None,
            Expected::NoRecord => Some(" --unused".to_owned()),
            Expected::Token(token) => Some(format!(" --expect {}", shell_quote(token))),
        });
        let input = self.credentials.as_deref().unwrap_or_default();
        let output = remote.run(host, &line, input, TEST_TIMEOUT).map_err(|why| match why {
            RemoteError::Unreachable(_) => why.finding(host, "ssh failed"),
            RemoteError::Failed(..) => {
                self.failure(host, remote.own().map_or(host, String::as_str), &why)
            }
        })?;
        let output = String::from_utf8_lossy(&output);
        Ok(output.split_whitespace().last().unwrap_or_default().to_owned())
    }

    /// The problem of a test that has failed on `host`, from its last line of output.
    fn failure(&self, host: &str, here: &str, why: &RemoteError) -> Finding {
        let line = why.cause().trim_start_matches("cluster-witness: ");
        let (what, remedy) = line.rsplit_once("; ").unwrap_or((line, "correct that first"));
        // The test has read the file of this host from its standard input.
        let invalid = i32::from(EXIT_INVALID_CREDENTIALS);
        if matches!(why, RemoteError::Failed(status, _) if *status == invalid) {
            let what = format!("cannot read the credentials in {}: {what}", self.file.display());
            return Finding::problem([here], what, remedy);
        }
        Finding::problem([host], what, remedy)
    }

    /// The step that writes the credentials on the hosts that have other ones.
    pub(in crate::cluster) fn distribute(&self, remote: &Remote, hosts: &[Host]) -> Option<Step> {
        let (content, remote) = (self.credentials.clone()?, remote.clone());
        let mut files: Vec<_> = hosts.iter().map(|it| (it.name.clone(), path(it))).collect();
        Some(Step::later(move |_| {
            files.retain(|(host, path)| {
                let line = format!(
                    "f={}; cmp -s - \"$f\" && test \"$(stat -c %a \"$f\")\" = {SECRET:o}",
                    shell_quote(path)
                );
                remote.run(host, &line, &content, STEP_TIMEOUT).is_err()
            });
            let names = Vec::from_iter(files.iter().map(|(host, _)| host.clone()));
            let write = move || {
                for (host, path) in &files {
                    let line = write_command(path, SECRET, content.len()) + " && rm -f \"$f.old\"";
                    let written = remote.run(host, &line, &content, STEP_TIMEOUT);
                    written.map_err(|why| why.finding(host, "the file was not written"))?;
                }
                Ok(Vec::new())
            };
            let purpose = format!("give {} the credentials of the witness", list(&names));
            Ok(Vec::from_iter((!names.is_empty()).then(|| Step::call(purpose, write))))
        }))
    }
}

/// Proves that the `new` hosts reach the same store as the member `here`, if the cluster has one.
/// If the store fails on that member, they are not tested, and the result is `Ok` with the failure.
pub(in crate::cluster) fn prove_join(
    remote: &Remote,
    here: &Host,
    new: &[Host],
) -> Result<Option<Finding>, Finding> {
    let Some(configured) = here.conf().as_ref().and_then(address) else { return Ok(None) };
    let store = Store::read(configured, None).map_err(|it| it.at(&here.name))?;
    let remote = remote.clone().with_own(&here.name);
    match store.prove(&remote, &here.name, &Expected::Anything) {
        Ok(token) => {
            store.prove_in_turn(&remote, new, Expected::Token(token)).map_or(Ok(None), Err)
        }
        Err(failure) => Ok(Some(failure)),
    }
}

/// The address of the witness of a configuration, unless that is `corosync-qnetd`.
pub(in crate::cluster) fn address(conf: &Configuration) -> Option<Address> {
    confdb::witness::of(&conf.tree)
}

/// The attributes of the element `witness`.
pub(in crate::cluster) fn attributes(address: &Address) -> Vec<(&'static str, &str)> {
    let Address { url, endpoint, region, .. } = address;
    let all = [("url", Some(url)), ("endpoint", endpoint.as_ref()), ("region", region.as_ref())];
    all.into_iter().filter_map(|(name, value)| Some((name, value?.as_str()))).collect()
}

/// An address as the arguments of a command.
fn arguments(address: &Address) -> String {
    let options = attributes(address).into_iter().skip(1);
    let options = options.map(|(name, value)| format!(" --{name} {}", text::quote(value)));
    format!("{}{}", text::quote(&address.url), String::from_iter(options))
}

/// The path of the credentials on a host.
pub(in crate::cluster) fn path(host: &Host) -> String {
    Path::new(host.conf_path()).with_file_name(CREDENTIALS).display().to_string()
}

/// The hosts that have credentials, or do not reply.
pub(super) fn holders(remote: &Remote, hosts: &[Host]) -> Vec<Host> {
    let may_have = |host: &&Host| {
        let file = shell_quote(&path(host));
        let line = format!("set -- {file} {file}.*; test ! -e \"$1\" && test ! -e \"$2\"");
        remote.run(&host.name, &line, &[], STEP_TIMEOUT).is_err()
    };
    hosts.iter().filter(may_have).cloned().collect()
}

/// The step that erases the credentials.
pub(super) fn erase(hosts: &[Host]) -> Step {
    let task = |host: &Host| {
        let line = format!("rm -f {0} {0}.*", shell_quote(&path(host)));
        HostTask::run(&host.name, line)
    };
    Step::Tasks(hosts.iter().map(task).collect())
}

/// The objection to a text with a witness that has not passed the checks. Nothing overrides it.
pub(in crate::cluster) fn unproved(old: &Configuration, new: &Configuration) -> Option<Finding> {
    let new = address(new).filter(|it| address(old).as_ref() != Some(it))?;
    let what = format!("the witness {new} is new, and the nodes have not tested it");
    Some(Finding::new(what, format!("add it first: cluster witness add {}", arguments(&new))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bucket_takes_options_and_its_credentials_are_never_printed() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("credentials");
        let options = StoreOptions { credentials: Some(file.clone()), ..StoreOptions::default() };
        assert!(options.target("s3://b/p").unwrap_err().what.starts_with("cannot read"));
        std::fs::write(&file, "S3cret").unwrap();
        let Ok(Target::Store(store)) = options.target("s3://b/p") else { panic!() };
        assert_eq!(store.credentials.as_deref(), Some(b"S3cret".as_slice()));
        assert!(!format!("{store:?}").contains("credentials"));
        let status = EXIT_INVALID_CREDENTIALS.into();
        let invalid = RemoteError::Failed(status, "cluster-witness: not UTF-8".to_owned());
        let found = store.failure("b", "a", &invalid);
        assert_eq!(
            found.what,
            format!("cannot read the credentials in {}: not UTF-8", file.display())
        );
        assert_eq!(found.nodes, ["a"]);
        for witness in ["nas", "http://nas/web"] {
            assert!(options.target(witness).unwrap_err().what.starts_with("only a bucket"));
        }
        let instance = StoreOptions { instance_credentials: true, ..StoreOptions::default() };
        let Ok(Target::Store(store)) = instance.target("gs://b/p") else { panic!() };
        assert_eq!(store.credentials.unwrap(), b"instance_credentials=yes\n");

        let plain = StoreOptions::default();
        assert!(matches!(plain.target("fd00::1"), Ok(Target::Qnetd(_))));
        assert!(plain.target("nas/web").unwrap_err().what.contains("no address of a witness"));
        assert!(!plain.target("s3://me:S3cret@b/p").unwrap_err().what.contains("S3cret"));
    }
}
