//! Resources on the command line of `cluster service`.

use std::net::IpAddr;

use confdb::resources::{self, Backend, find};

use super::options::Parts;
use crate::cluster::finding::{Finding, suggest};

/// Type for agents that only Pacemaker supports otherwise; it is not in the table of types.
const OCF: &str = "ocf";

/// Types that cannot be a resource of a service.
const GROUPS: [&str; 2] = ["service", "clone"];

/// A resource as requested.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Resource {
    pub(super) kind: String,
    pub(super) attributes: Vec<(String, String)>,
}

impl Resource {
    fn new(kind: &str, attributes: &[(&str, &str)]) -> Self {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        Self { kind: kind.to_owned(), attributes: attributes.iter().map(owned).collect() }
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        let found = self.attributes.iter().find(|(name, _)| name == key);
        found.map(|(_, value)| value.as_str())
    }

    /// The attribute that identifies the resource.
    pub(super) fn primary(&self) -> &'static str {
        resources::primary(&self.kind)
    }
}

/// All resources of the command line, in the start order of a service.
pub(super) fn read(parts: &Parts) -> Result<Vec<Resource>, Finding> {
    let mut all = Vec::new();
    for text in &parts.fs {
        all.push(file_system(text)?);
    }
    if let Some(text) = &parts.postgresql {
        all.push(any(&format!("postgresql:name={text}"))?);
    }
    for text in &parts.ip {
        all.push(address(text)?);
    }
    all.extend(parts.script.iter().map(|file| Resource::new("script", &[("file", file)])));
    all.extend(parts.systemd.iter().map(|unit| Resource::new("systemd", &[("unit", unit)])));
    for text in &parts.resource {
        all.push(any(text)?);
    }
    for (start, texts) in [
        ("check_http:url", &parts.check_http),
        ("check_tcp:address", &parts.check_tcp),
        ("check_gateway:address", &parts.check_gateway),
        ("check_command:command", &parts.check_command),
    ] {
        for text in texts {
            all.push(any(&format!("{start}={text}"))?);
        }
    }
    Ok(all)
}

/// Whether an address with an optional prefix length is valid.
pub(super) fn parse_address(text: &str) -> Option<(IpAddr, Option<u8>)> {
    let (address, prefix) = match text.split_once('/') {
        Some((address, prefix)) => (address, Some(prefix.parse().ok()?)),
        None => (text, None),
    };
    let address: IpAddr = address.parse().ok()?;
    let max = if address.is_ipv4() { 32 } else { 128 };
    prefix.is_none_or(|prefix| prefix <= max).then_some((address, prefix))
}

fn address(text: &str) -> Result<Resource, Finding> {
    let Some((address, interface)) = text.split_once('%') else {
        if parse_address(text).is_none() {
            let what = format!("{text} is not an address");
            return Err(Finding::new(what, "use the form 192.168.10.100/24"));
        }
        return Ok(Resource::new("ip", &[("address", text)]));
    };
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    let has_prefix = matches!(parse_address(address), Some((_, Some(_))));
    if !has_prefix || interface.is_empty() || !interface.chars().all(is_plain) {
        let what = format!("{text} is not an address with a prefix and an interface");
        return Err(Finding::new(what, "use the form 203.0.113.5/32%eth0"));
    }
    Ok(Resource::new("ip", &[("address", address), ("prefer_interface", interface)]))
}

/// `DEVICE:MOUNTPOINT[:TYPE]`. The device can contain colons too.
fn file_system(text: &str) -> Result<Resource, Finding> {
    let parts = text.rsplit_once(":/").filter(|(device, _)| !device.is_empty());
    let Some((device, rest)) = parts else {
        let what = format!("{text} does not name a device and a mount point");
        return Err(Finding::new(what, "use the form /dev/vdb1:/srv:ext4"));
    };
    let (path, kind) = rest.split_once(':').unwrap_or((rest, ""));
    let mount_point = format!("/{path}");
    Ok(Resource::new("fs", &[("device", device), ("mountpoint", &mount_point), ("fstype", kind)]))
}

/// `TYPE:ATTRIBUTE=VALUE,...`
fn any(text: &str) -> Result<Resource, Finding> {
    let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
    let names = || resources::types().map(|kind| kind.name).filter(|name| !GROUPS.contains(name));
    if kind != OCF {
        let Some(known) = find(kind).filter(|known| !GROUPS.contains(&known.name)) else {
            let all = format!("use one of {}", names().collect::<Vec<_>>().join(", "));
            let remedy = suggest(kind, names().chain([OCF]), all);
            return Err(Finding::new(format!("there is no resource type {kind}"), remedy));
        };
        if let Backend::Unsupported(why) = known.backend {
            return Err(Finding::new(format!("{kind} is not supported"), why));
        }
    }
    let mut attributes: Vec<(String, String)> = Vec::new();
    for part in split(rest) {
        match (part.split_once('='), attributes.last_mut()) {
            (Some((name, value)), _) if !name.is_empty() => {
                attributes.push((name.to_owned(), value.to_owned()));
            }
            // A list such as `options=rw,noatime`.
            (None, Some((_, value))) => *value = format!("{value},{part}"),
            (Some(_), _) | (None, None) => {
                let what = format!("{part:?} is not ATTRIBUTE=VALUE");
                return Err(Finding::new(
                    what,
                    format!("use the form {kind}:name=value,other=value"),
                ));
            }
        }
    }
    Ok(Resource { kind: kind.to_owned(), attributes })
}

/// Splits at commas, except after a backslash.
fn split(text: &str) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    let mut continues = false;
    for part in text.split(',').filter(|_| !text.is_empty()) {
        let (part, escaped) = part.strip_suffix('\\').map_or((part, false), |part| (part, true));
        match parts.last_mut().filter(|_| continues) {
            Some(last) => *last = format!("{last},{part}"),
            None => parts.push(part.to_owned()),
        }
        continues = escaped;
    }
    parts
}

/// Splits `ATTRIBUTE=VALUE`.
pub(in crate::cluster) fn assignment(text: &str) -> Result<(String, String), Finding> {
    match text.split_once('=').filter(|(name, _)| !name.is_empty()) {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => Err(Finding::new(
            format!("{text:?} has no value"),
            "attributes have the form name=value",
        )),
    }
}

#[cfg(test)]
mod tests;
