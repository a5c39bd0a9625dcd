//! Identifies the addresses, disks, volumes and guests that only one service may use, whichever
//! element or agent names them. The check of a configuration and the claims of `rgmanager` both
//! compare these names.

use super::clones::is_single_node;
use super::exclusive;

/// The name of a disk begins with this.
pub const DISK: &str = "the disk ";

/// The names of a resource with these attributes, as text for operators. Empty if several nodes may
/// use it, or if its type does not show what it uses.
#[must_use]
pub fn exclusive_names(kind: &str, get: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let guest = |file| format!("the virtual machine of {file}");
    let address = |key| Some(format!("the address {}", exclusive("ip", |_| get(key))?));
    let group = |key| get(key).map(|name| format!("the volume group {name}"));
    let is = |key, values: &[&str]| get(key).is_some_and(|it| values.contains(&it.as_str()));
    let agent = get("type").filter(|_| kind == "ocf");
    let name = match agent.as_deref().and_then(|it| it.trim().rsplit(':').next()).unwrap_or(kind) {
        "vm" => {
            let name = get("name").map(|name| format!("the virtual machine {name}"));
            return get("xmlfile").map(guest).into_iter().chain(name).collect();
        }
        "VirtualDomain" => get("config").map(guest),
        _ if kind == "clusterfs" || !is_single_node(kind, &get) => None,
        "ip" => address("address"),
        "IPaddr" | "IPaddr2" => address("ip"),
        "IPv6addr" => address("ipv6addr"),
        "LVM-activate" if is("activation_mode", &["shared"]) => None,
        "LVM-activate"
            if is("vg_access_mode", &["lvmlockd", "clvmd"]) && get("lvname").is_some() =>
        {
            get("vgname").zip(get("lvname")).map(|(group, it)| format!("the volume {group}/{it}"))
        }
        // Without a lock manager, the start of one volume takes the whole group from its node.
        "LVM-activate" => group("vgname"),
        "LVM" => group("volgrpname"),
        "lvm" => group("vg_name"),
        "drbd" => get("resource").map(|name| format!("the DRBD resource {name}")),
        "postgresql" => get("name").map(|name| format!("the database {name}")),
        _ => get("device").map(|device| disk(&device)),
    };
    Vec::from_iter(name)
}

/// The name of a disk that is given by its path, its label or its UUID.
#[must_use]
pub fn disk(device: &str) -> String {
    match tag(device) {
        Some((tag, uuid)) if tag.eq_ignore_ascii_case("uuid") => {
            format!("{DISK}UUID={}", uuid.to_ascii_lowercase())
        }
        Some((tag, label)) => format!("{DISK}{}={label}", tag.to_ascii_uppercase()),
        None => format!("{DISK}{device}"),
    }
}

/// Splits `LABEL=data`. The agent `Filesystem` also accepts the options `-L` and `-U` of `mount`.
pub(super) fn tag(device: &str) -> Option<(&str, &str)> {
    let option = |(flag, tag)| Some((tag, device.strip_prefix(flag)?.trim()));
    [("-L", "LABEL"), ("-U", "UUID")].into_iter().find_map(option).or(device.split_once('='))
}
