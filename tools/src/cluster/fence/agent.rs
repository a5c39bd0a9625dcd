//! Calls a fence agent: reads its metadata, validates its arguments and tests the device.
//!
//! Arguments are passed on standard input, as `fenced` does, so that `ps` does not show passwords.

use agents::metadata::{Action, Metadata, Parameter};
use confdb::cluster::fencing::proof::{OWN_ATTRIBUTES, WITHOUT_METADATA, is_set};

use crate::cluster::finding::{Finding, suggest};
use crate::cluster::plan::shell_quote;
use crate::cluster::remote::{NOT_FOUND, Remote, RemoteError};

/// Seconds. Some devices need half a minute for a login.
const TIMEOUT: u32 = 60;

/// Exit status of an agent for a port that is off.
const OFF: i32 = 2;

/// Beginning of an error message of the agents in Debian.
const FAILED: &str = "Failed: ";

/// Whether every device may have this argument. A test does not pass it to the agent.
fn is_general(name: &str) -> bool {
    ["action", "option"].contains(&name) || OWN_ATTRIBUTES.contains(&name)
}

/// The metadata of an agent.
#[derive(Debug)]
pub(super) struct Agent {
    name: String,
    metadata: Metadata,
}

/// Result of a test.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Status {
    On,
    Off,
    /// The agent cannot test the device.
    Unknown,
    /// The device does not respond, for this reason.
    Failed(String),
}

impl Agent {
    /// Reads the metadata of an agent on this host.
    pub(super) fn read(remote: &Remote, here: &str, name: &str) -> Result<Self, Finding> {
        let line = format!("{} -o metadata", shell_quote(name));
        match remote.run(here, &line, &[], TIMEOUT) {
            Ok(text) => Self::parse(name, &text).ok_or_else(|| {
                let what = format!("the metadata of {name} cannot be read");
                Finding::new(what, format!("{name} -o metadata must print XML"))
            }),
            Err(RemoteError::Failed(NOT_FOUND, _)) => {
                let listed = "ls /usr/sbin | grep ^fence_";
                let listed = remote.run(here, listed, &[], TIMEOUT).unwrap_or_default();
                let listed = String::from_utf8_lossy(&listed).into_owned();
                let remedy =
                    suggest(name, listed.lines(), "on all nodes: apt install fence-agents".into());
                Err(Finding::new(format!("there is no fence agent {name}"), remedy))
            }
            Err(why) => Err(Finding::new(
                format!("{name} does not work: {}", why.cause()),
                format!("try {name} -o metadata"),
            )),
        }
    }

    /// Like [`Agent::read`]. If the `arguments` accept that, an agent without metadata has neither
    /// known parameters nor actions.
    pub(super) fn read_for(
        remote: &Remote,
        here: &str,
        name: &str,
        arguments: &[(String, String)],
    ) -> Result<Self, Finding> {
        Self::read(remote, here, name).or_else(|why| {
            let blank = Self::parse(name, b"<resource-agent/>");
            blank.filter(|_| is_set(arguments, WITHOUT_METADATA)).ok_or(why)
        })
    }

    fn parse(name: &str, text: &[u8]) -> Option<Self> {
        let metadata = Metadata::parse(&String::from_utf8_lossy(text)).ok()?;
        Some(Self { name: name.to_owned(), metadata })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// The name of the argument that selects a port. CMAN's name is preferred.
    pub(super) fn port_key(&self) -> &'static str {
        let (port, plug) = (self.parameter("port"), self.parameter("plug"));
        let is_new =
            plug.is_some_and(|plug| port.is_none_or(|port| port != plug && plug.is_required()));
        if is_new { "plug" } else { "port" }
    }

    /// Whether two names belong to the same parameter.
    pub(super) fn is_same(&self, name: &str, other: &str) -> bool {
        name == other || self.parameter(name).is_some_and(|it| self.parameter(other) == Some(it))
    }

    /// The parameter with this name or old name. Dashes equal underscores.
    pub(super) fn parameter(&self, name: &str) -> Option<&Parameter> {
        let plain = |name: &str| name.replace('-', "_");
        let is = |known: &str| plain(known) == plain(name);
        let all = self.metadata.parameters();
        let renamed = all.iter().find(|it| it.obsoletes.as_deref().is_some_and(is));
        renamed.or_else(|| all.iter().find(|it| is(&it.name)))
    }

    /// Refuses arguments that the agent does not have. An agent without parameters accepts any.
    pub(super) fn check_names(&self, arguments: &[(String, String)]) -> Result<(), Finding> {
        let is_unknown = |name: &String| self.parameter(name).is_none() && !is_general(name);
        let mut unknown = arguments.iter().map(|(name, _)| name).filter(|it| is_unknown(it));
        let all = self.metadata.parameters();
        let Some(name) = unknown.next().filter(|_| !all.is_empty()) else { return Ok(()) };
        let known = all.iter().map(|it| it.name.as_str());
        let remedy = suggest(name, known, format!("{} -h lists its arguments", self.name));
        Err(Finding::new(format!("{} has no argument {name}", self.name), remedy))
    }

    /// Names of the parameters that the agent needs in addition to these arguments, and its message
    /// if the arguments are invalid for another reason.
    pub(super) fn missing(
        &self,
        remote: &Remote,
        here: &str,
        arguments: &[(String, String)],
    ) -> (Vec<&Parameter>, Option<String>) {
        let has =
            |it: &Parameter| arguments.iter().any(|(name, _)| self.parameter(name) == Some(it));
        let all = self.metadata.parameters();
        let required = all.iter().filter(|it| it.is_required() && !has(it));
        let mut missing: Vec<&Parameter> = required.filter(|it| !is_general(&it.name)).collect();
        // With an old name, there are two entries for one parameter.
        missing.retain(|it| {
            !all.iter().any(|new| new.obsoletes.as_ref() == Some(&it.name) && new.name != it.name)
        });
        if !self.offers("validate-all") {
            return (missing, None);
        }
        let Err(RemoteError::Failed(_, output)) =
            self.call(remote, here, arguments, "validate-all")
        else {
            return (missing, None);
        };
        let mut other = None;
        for text in output.lines().filter_map(|line| Some(line.split_once(FAILED)?.1)) {
            match self.meant(text) {
                Some(it) if missing.contains(&it) => {}
                Some(it) if !has(it) => missing.push(it),
                Some(_) | None => other = other.or_else(|| Some(text.to_owned())),
            }
        }
        (missing, other)
    }

    /// The login that the device probably needs. Agents accept requests without one, and the device
    /// refuses them. Without a terminal, only the password for a user name is required.
    pub(super) fn credentials(
        &self,
        arguments: &[(String, String)],
        is_interactive: bool,
    ) -> Option<&Parameter> {
        let has = |wanted: &str| arguments.iter().any(|(name, _)| self.is_same(name, wanted));
        if has("username") {
            let others = ["password", "password_script", "identity_file"];
            return self.parameter("password").filter(|_| !others.into_iter().any(has));
        }
        self.parameter("username").filter(|_| is_interactive && !has("community"))
    }

    /// The parameter that a message of the agent asks for.
    fn meant(&self, text: &str) -> Option<&Parameter> {
        let words = [("login name", "username"), ("address", "ip"), ("password", "password")];
        let words = words.into_iter().chain([("plug number", "plug")]);
        let asks = text.starts_with("You have to ") && !text.contains("valid choice");
        let mut found = words.filter(|(word, _)| asks && text.contains(word));
        found.next().and_then(|(_, name)| self.parameter(name))
    }

    /// Whether the right port of a running host can be off. A node switches it on when it joins, if
    /// it has an `<unfence>` or the agent asks for that. A member has done so at a switch, but has
    /// registered no key with a new device.
    pub(super) fn may_be_off(&self, is_member: bool, is_unfenced: bool) -> bool {
        let on = self.metadata.action("on");
        (is_unfenced || on.is_some_and(Action::is_automatic))
            && (!is_member || on.is_some_and(Action::is_on_target))
    }

    fn offers(&self, action: &str) -> bool {
        self.metadata.action(action).is_some()
    }

    /// Requests the power state of a port, or whether the device responds.
    pub(super) fn test(
        &self,
        remote: &Remote,
        here: &str,
        arguments: &[(String, String)],
    ) -> Status {
        let Some(action) = ["status", "monitor"].into_iter().find(|action| self.offers(action))
        else {
            return Status::Unknown;
        };
        match self.call(remote, here, arguments, action) {
            Ok(()) if action == "status" => Status::On,
            Ok(()) => Status::Unknown,
            Err(RemoteError::Failed(OFF, _)) if action == "status" => Status::Off,
            Err(RemoteError::Unreachable(output) | RemoteError::Failed(_, output)) => {
                let why = agents::reason(&output);
                Status::Failed(if why.is_empty() { "no message".to_owned() } else { why })
            }
        }
    }

    fn call(
        &self,
        remote: &Remote,
        here: &str,
        arguments: &[(String, String)],
        action: &str,
    ) -> Result<(), RemoteError> {
        let action = ("action".to_owned(), action.to_owned());
        let own = arguments.iter();
        let own = own.filter(|(name, text)| !text.is_empty() && !is_general(name));
        // A line break in a value would start another argument.
        let line = |(key, text): &(String, String)| {
            format!("{key}={}\n", text.lines().next().unwrap_or_default())
        };
        let input: String = own.chain([&action]).map(line).collect();
        remote.run(here, &shell_quote(&self.name), input.as_bytes(), TIMEOUT).map(drop)
    }
}

#[cfg(test)]
mod tests;
