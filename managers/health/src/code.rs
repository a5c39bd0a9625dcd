//! The stable identifiers of problems, for JSON, metrics and alerts. A name keeps its meaning in
//! all releases, while texts may change.

use std::fmt;

use serde::{Serialize, Serializer};

use crate::severity::Severity;

/// A group of codes: the field `kind` in JSON. Problems are sorted in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    DaemonDown,
    NotQuorate,
    ServiceFailed,
    ServiceDown,
    FencingFailed,
    NodeSilent,
    FencingPending,
    RegisterWaits,
    NodeMissing,
    ServiceUnchecked,
    ServiceMisplaced,
    ServiceChanging,
    LinkDown,
    FencingWouldFail,
    ProgramMissing,
    OldConfiguration,
    Waiting,
    Maintenance,
    NodeStandby,
    NoMulticast,
    DaemonRestarting,
    ServiceFrozen,
}

macro_rules! codes {
    ($($variant:ident, $name:literal, $kind:ident, $severity:ident, $meaning:literal;)*) => {
        /// Identifies a problem.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum Code { $(#[doc = $meaning] $variant,)* }

        const ROWS: &[Row] = &[$(Row {
            code: Code::$variant,
            name: $name,
            kind: Kind::$kind,
            severity: Severity::$severity,
            meaning: $meaning,
        },)*];
    };
}

struct Row {
    code: Code,
    name: &'static str,
    kind: Kind,
    severity: Severity,
    meaning: &'static str,
}

codes! {
    DaemonDown, "daemon_down", DaemonDown, Critical,
        "the cluster daemon of this node does not answer";
    KeyRefused, "key_refused", NotQuorate, Critical,
        "this node has no quorum, because it lacks the key that the others have agreed on";
    KeyUnrelated, "key_unrelated", NodeMissing, Critical,
        "a node runs with the agreed key of another cluster";
    NotQuorate, "not_quorate", NotQuorate, Critical, "this node has no quorum";
    WitnessRefuses, "witness_refuses", NotQuorate, Critical,
        "this node has no quorum, because the witness does not know it to be current";
    QuorumUnconfirmed, "quorum_unconfirmed", NotQuorate, Critical,
        "this node has lost members, and its quorum device has not voted since";
    OldManager, "old_manager", ProgramMissing, Critical,
        "a manager does not act, because that of another node is too old";
    ServiceFailed, "service_failed", ServiceFailed, Critical, "a service could not be stopped";
    SecondCopy, "second_copy", ServiceFailed, Critical,
        "a service may also run on another node than its owner";
    ServiceDown, "service_down", ServiceDown, Critical, "a service should run, and does not";
    CheckFails, "check_fails", ServiceDown, Critical,
        "the health check of a service fails, or has not passed since a recovery";
    AddressMissing, "address_missing", ServiceDown, Critical,
        "the provider has not moved the address of a service to its node";
    FencingFailed, "fencing_failed", FencingFailed, Critical, "a lost node could not be fenced";
    StopUnfinished, "stop_unfinished", Waiting, Critical,
        "services are stopped and nodes are locked, as after an interrupted stop of all nodes";
    AdoptionUnfinished, "adoption_unfinished", Maintenance, Critical,
        "this host has not finished a switch of the engine, or its restart in an upgrade";
    RegisterWaits, "register_waits", RegisterWaits, Warning,
        "pushes and promotions wait, because this side may have missed changes";
    RegisterDamaged, "register_damaged", RegisterWaits, Warning,
        "a node takes no part in the register, because its record is damaged";
    RegisterUnstored, "register_unstored", RegisterWaits, Warning,
        "a node takes no part in the register, because its disk fails or hangs";
    NodeSilent, "node_silent", NodeSilent, Warning, "no link reaches a member";
    FencingPending, "fencing_pending", FencingPending, Warning, "a lost node is being fenced";
    NodeRefused, "node_refused", NodeMissing, Warning,
        "a node runs, and is not admitted or lacks the agreed key";
    OtherHost, "other_host", Waiting, Warning, "another host was refused under the id of a node";
    NodeMissing, "node_missing", NodeMissing, Warning, "a node was lost, or has not joined";
    OldRelease, "old_release", NodeMissing, Warning, "a node is ignored, because it is too old";
    NodeUnknown, "node_unknown", Waiting, Warning,
        "a member has not reported its local problems, or a report is old";
    NodeFault, "node_fault", Waiting, Warning, "a member reports a problem of a later release";
    NodeLeft, "node_left", NodeMissing, Warning, "a node has left cleanly";
    NodeFenced, "node_fenced", NodeMissing, Warning,
        "a node is off, because it was fenced on request or before it joined";
    ServiceUnchecked, "service_unchecked", ServiceUnchecked, Warning,
        "the agents of a service give no status";
    CheckUnknown, "check_unknown", ServiceUnchecked, Warning, "a health check gives no result";
    AddressUnconfirmed, "address_unconfirmed", ServiceUnchecked, Warning,
        "the address of a service is being claimed, or its provider gives no answer";
    ServiceUnwatched, "service_unwatched", ServiceUnchecked, Warning,
        "the node of a service has no `rgmanager`";
    ServiceUnrecovered, "service_unrecovered", ServiceUnchecked, Warning,
        "a service has stopped, and the maintenance mode prevents its recovery";
    ServiceMisplaced, "service_misplaced", ServiceMisplaced, Warning,
        "a service runs on a node that the configuration forbids";
    ServiceChanging, "service_changing", ServiceChanging, Warning,
        "a service is being probed, started or stopped";
    ResourcesChanging, "resources_changing", ServiceChanging, Warning,
        "a new configuration is being applied to the resources of a running service";
    LinkDown, "link_down", LinkDown, Warning, "a network to a member does not work";
    NoFenceMethod, "no_fence_method", FencingWouldFail, Warning, "a node has no fence method";
    FenceDeviceFails, "fence_device_fails", FencingWouldFail, Warning,
        "the fence devices of a node have failed their test";
    OutsideFenceDomain, "outside_fence_domain", FencingWouldFail, Warning,
        "a node runs services, and is not in the fence domain";
    ProgramMissing, "program_missing", ProgramMissing, Warning,
        "a member does not run `fenced`, `rgmanager` or `cluster-files`";
    ProgramStarting, "program_starting", Waiting, Warning,
        "a new member has not started `fenced` or `rgmanager` yet";
    ServicesUnknown, "services_unknown", ProgramMissing, Warning,
        "`rgmanager` does not answer or act on this node";
    FencingUnknown, "fencing_unknown", ProgramMissing, Warning,
        "`fenced` does not answer or act on this node";
    RgmanagerHangs, "rgmanager_hangs", ProgramMissing, Warning, "`rgmanager` hangs on another node";
    FencedHangs, "fenced_hangs", ProgramMissing, Warning, "`fenced` hangs on another node";
    OldConfiguration, "old_configuration", OldConfiguration, Warning,
        "no LDAP server replies, so a node uses its last good copy";
    FileUnused, "file_unused", OldConfiguration, Warning,
        "`cluster.conf`, `corosync.conf`, its key or `uidgid.d` is not in use on a node, or its \
         name does not resolve to its address";
    ConfigurationUnstored, "configuration_unstored", OldConfiguration, Warning,
        "a node could not write the configuration in use to its file";
    LocksBlocked, "locks_blocked", Waiting, Warning, "`cluster-lock` grants no lock";
    UnsafeSetting, "unsafe_setting", OldConfiguration, Warning,
        "the configuration in use has a setting that a new version could not add, or `dlm` \
         uses only one of its networks";
    NodeWaits, "node_waits", Waiting, Warning,
        "a node waits, for example for a network or for other nodes";
    VotesMissing, "votes_missing", Waiting, Warning,
        "the quorum device does not vote, on one node or all";
    WitnessUnavailable, "witness_unavailable", Waiting, Warning,
        "the witness is slow, gone or full, for one node or all";
    WitnessDenied, "witness_denied", Waiting, Warning,
        "the witness refuses the credentials of a node";
    WitnessForeign, "witness_foreign", Waiting, Warning,
        "the record of the witness has another key, or is damaged";
    WitnessSplit, "witness_split", Waiting, Warning,
        "two nodes have reached different stores at the address of the witness";
    WitnessRecordMissing, "witness_record_missing", Waiting, Warning,
        "the witness has no record of this cluster";
    WitnessNotCurrent, "witness_not_current", Waiting, Warning,
        "the witness does not list a member as current, so that it could not take over";
    WitnessProgramMissing, "witness_program_missing", ProgramMissing, Warning,
        "a member does not run `cluster-witness vote`";
    WitnessUnknown, "witness_unknown", ProgramMissing, Warning,
        "`cluster-witness vote` does not answer on a node, or has no result yet";
    NonMember, "non_member", Waiting, Warning, "a host is in the ring without being a member";
    ServicesLoading, "services_loading", Waiting, Warning,
        "`rgmanager` has not loaded the configuration yet";
    NoServiceRuns, "no_service_runs", Waiting, Warning, "all services are disabled or stopped";
    NodesLocked, "nodes_locked", Waiting, Warning, "no service may start on some members";
    PromotionVetoed, "promotion_vetoed", Waiting, Warning,
        "the agent of an instance forbids its promotion";
    DatabaseAlone, "database_alone", Waiting, Warning,
        "no standby of a PostgreSQL database can take over";
    CopyImpaired, "copy_impaired", Waiting, Warning,
        "a copy of a PostgreSQL database does not stream, or its keeper has an error";
    CrashLoop, "crash_loop", Waiting, Warning, "a service was restarted 3 times in 15 minutes";
    StartFailed, "start_failed", Waiting, Warning,
        "a service runs, and its last start on another node has failed";
    StartWouldFail, "start_would_fail", Waiting, Warning,
        "a node that could get a service lacks a program of it, or fails its `ready` command";
    PartMissing, "part_missing", Waiting, Warning, "a service runs without a non-critical resource";
    GatewayLost, "gateway_lost", Waiting, Warning, "another node lacks the gateway of a service";
    FilesFailed, "files_failed", Waiting, Warning, "a group of files needs attention on a node";
    FilesUnknown, "files_unknown", Waiting, Warning, "`cluster-files` does not answer on this node";
    NoKey, "no_key", Waiting, Warning, "the cluster has no key";
    KeyExposed, "key_exposed", Waiting, Warning, "a former or unconfigured host can have the key";
    PasswordsExposed, "passwords_exposed", Waiting, Warning,
        "every user of a node can read a file with passwords or a key";
    KeyInMemory, "key_in_memory", Waiting, Warning,
        "a node cannot keep an agreed key over a reboot";
    PacemakerUnchecked, "pacemaker_unchecked", Waiting, Note,
        "Pacemaker runs beside `rgmanager`, and its resources are not checked";
    ServiceRestarted, "service_restarted", Waiting, Note,
        "a service was restarted after a failure in the last 24 hours";
    ServiceUnmanaged, "service_unmanaged", Waiting, Note,
        "a disabled service, or a part of a frozen one, was found on a node and is left alone";
    FilesEdited, "files_edited", Waiting, Note, "a node has changes that it has not pushed";
    RegisterSetAside, "register_set_aside", Waiting, Note,
        "a node keeps a record that was damaged, given up, or of another cluster";
    RegisterIdle, "register_idle", Waiting, Note,
        "the register waits or is damaged, and no files, clones or databases need it";
    Maintenance, "maintenance", Maintenance, Note, "the maintenance mode is on";
    NodeStandby, "node_standby", NodeStandby, Note, "a node is in standby";
    NoMulticast, "no_multicast", NoMulticast, Note, "a member gets unicast copies";
    DaemonRestarting, "daemon_restarting", DaemonRestarting, Note,
        "a node restarts its cluster daemon, and its services keep running";
    ServiceFrozen, "service_frozen", ServiceFrozen, Note, "an operator has frozen a service";
}

impl Code {
    pub fn all() -> impl Iterator<Item = Self> {
        ROWS.iter().map(|row| row.code)
    }

    fn row(self) -> &'static Row {
        ROWS.iter().find(|row| row.code == self).expect("the macro gives each code a row")
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        self.row().name
    }

    #[must_use]
    pub fn kind(self) -> Kind {
        self.row().kind
    }

    #[must_use]
    pub fn severity(self) -> Severity {
        self.row().severity
    }

    /// The description in the manual.
    #[must_use]
    pub fn meaning(self) -> &'static str {
        self.row().meaning
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(self.name())
    }
}
