//! Converts `totem`: timeouts, transport, ports and key.
//!
//! Corosync removes a node that is silent for longer than `token` + `consensus`. So `pause_grace`
//! is the sum of both, and a host can be paused as long as with Corosync.

use core::time::Duration;

use super::details::IpVersion;
use super::keys::{ADDRESSES, INTERFACE, MEASURED, TOTEM};
use super::translation::Translation;
use crate::cluster::ring::{MAX_KEY_LEN, MAX_TIMEOUT, MIN_TOKEN_TIMEOUT};
use crate::error::quoted;
use crate::tree::{Handle, Tree};

/// Default of `token`, milliseconds.
const TOKEN: u32 = 3000;
/// Default of `token_coefficient`, milliseconds. Each node beyond the second adds it to `token`.
const TOKEN_COEFFICIENT: u32 = 650;
/// Maximum pause grace of a file that sets no timeout, milliseconds. Message delivery stops during
/// that time, and Proxmox VE resets a host after 60 seconds without a write.
pub(super) const MAX_DEFAULT_GRACE: u32 = 10_000;
/// Default of `keyfile`.
const KEYFILE: &str = "/etc/corosync/authkey";
/// Default of `mcastport` of link 0. With knet each further link has the next port.
pub(super) const PORT: u16 = 5405;

pub(super) fn translate(it: &mut Translation<'_>) {
    let totem = it.section("totem");
    it.check_keys(totem, &[&TOTEM, &MEASURED]);
    let version = it.text(totem, "version").map(|(version, _)| version);
    if let Some(version) = version.filter(|version| version.parse() != Ok(2_u32)) {
        let what = format!("{} is not the version of this format: write 2", quoted(&version));
        it.error(totem, Some("version"), what);
    }
    measured(it, totem);
    times(it, totem);
    if it.is_on(totem, "bypass") == Some(false) {
        let position = it.position(totem, "bypass");
        it.put(it.cman, "bypass", "0", position);
    }
    let is_knet = transport(it, totem);
    interfaces(it, totem, is_knet);
    selection(it, totem, is_knet);
    dscp(it, totem);
    key(it, totem, is_knet);
}

/// Adds one warning for all keys in [`MEASURED`].
fn measured(it: &mut Translation<'_>, totem: Option<Handle>) {
    let written = totem.map_or(&[][..], |totem| it.written.keys(totem));
    let idle: Vec<&str> = written
        .iter()
        .map(|key| key.name.as_str())
        .filter(|name| MEASURED.contains(name) && !name.starts_with("rrp_"))
        .collect();
    if let Some(first) = idle.first() {
        let what = format!("no effect, the nodes measure this themselves: {}", idle.join(", "));
        it.warning(totem, Some(first), what);
    }
}

fn times(it: &mut Translation<'_>, totem: Option<Handle>) {
    // Corosync counts the nodes of link 0, so there is no coefficient without that link. It counts
    // a node twice if that address is its only key.
    let weight = |node: &Handle| match it.text(Some(*node), "ring0_addr") {
        Some(_) if it.written.keys(*node).len() == 1 => 2,
        Some(_) => 1,
        None => 0,
    };
    let nodes: u32 = it.sections(it.section("nodelist"), "node").iter().map(weight).sum();
    let (token, consensus) = (it.positive(totem, "token"), it.positive(totem, "consensus"));
    if token > Some(MAX_TIMEOUT) {
        it.excess(totem, "token", format!("at most {MAX_TIMEOUT} ms are used"));
    }
    let each = it.number(totem, "token_coefficient", 0..=u32::MAX);
    let is_default = token.is_none() && consensus.is_none() && each.is_none();
    let more = each.unwrap_or(TOKEN_COEFFICIENT).saturating_mul(nodes.saturating_sub(2));
    let token = token.unwrap_or(TOKEN).saturating_add(more).clamp(MIN_TOKEN_TIMEOUT, MAX_TIMEOUT);
    let consensus = consensus.unwrap_or(token + token / 5);
    let position = it.position(totem, "token");
    it.put(it.totem, "token", token.to_string(), position);
    it.put(it.cman, "corosync_consensus", consensus.to_string(), None);
    let max = if is_default { MAX_DEFAULT_GRACE } else { MAX_TIMEOUT };
    let grace = token.saturating_add(consensus).min(max);
    if grace > token {
        let position = it.position(totem, "consensus").or(position);
        it.put(it.cman, "pause_grace", format!("{grace}ms"), position);
    }
}

/// The value of `token`, in milliseconds, with which a node can be silent for `pause`. It is never
/// below the present one. `token` is the timeout of the cluster now, with the coefficient. Returns
/// `None` for a `cluster.conf`.
#[must_use]
pub fn token_for_pause(tree: &Tree, token: Duration, pause: Duration) -> Option<u128> {
    let file = tree.original()?;
    let totem = file.children_named(Handle::ROOT, "totem").next();
    let positive = |key| {
        let number = file.key(totem?, key)?.value.to_string().parse::<u128>().ok();
        number.filter(|number| *number > 0)
    };
    let (written, pause) = (positive("token").unwrap_or(TOKEN.into()), pause.as_millis());
    // The default of `consensus` is 1.2 times the token timeout.
    let needed = positive("consensus")
        .map_or_else(|| (pause * 5).div_ceil(11), |consensus| pause.saturating_sub(consensus));
    Some(written + needed.saturating_sub(token.as_millis()))
}

/// Converts the transport. Returns whether it is knet, the only one with encryption.
fn transport(it: &mut Translation<'_>, totem: Option<Handle>) -> bool {
    let written = it.text(totem, "transport");
    let position = it.position(totem, "transport");
    let (here, is_knet) = match written.as_ref().map(|(word, _)| word.as_str()) {
        None | Some("knet") => ("udpu", true),
        Some("udpu") => ("udpu", false),
        Some("udp") => ("udp", false),
        Some(other) => {
            let what = format!("{} is not a transport: write knet, udpu or udp", quoted(other));
            it.error(totem, Some("transport"), what);
            ("udpu", true)
        }
    };
    it.put(it.cman, "transport", here, position);
    is_knet
}

/// The link number of a section `interface`. Corosync 3 ignores `ringnumber`.
pub(super) fn link_number(it: &mut Translation<'_>, interface: Handle) -> Option<u32> {
    let (object, key) = (Some(interface), "linknumber");
    if it.text(object, key).is_some() { it.number(object, key, 0..=7) } else { Some(0) }
}

fn interfaces(it: &mut Translation<'_>, totem: Option<Handle>, is_knet: bool) {
    for interface in it.sections(totem, "interface") {
        let object = Some(interface);
        it.check_keys(object, &[&INTERFACE]);
        if it.text(object, "ringnumber").is_some_and(|(number, _)| number != "0")
            && it.text(object, "linknumber").is_none()
        {
            let what = "no effect, so this section applies to link 0: write linknumber";
            it.warning(object, Some("ringnumber"), what);
        }
        if it.text(object, "knet_transport").is_some_and(|(word, _)| word != "udp") {
            let what = "no effect: packets are always sent over UDP";
            it.warning(object, Some("knet_transport"), what);
        }
        if link_number(it, interface) != Some(0) {
            continue;
        }
        if is_knet || it.text(totem, "transport").is_some_and(|(word, _)| word == "udpu") {
            continue;
        }
        if it.is(object, "broadcast", "yes") {
            let position = it.position(object, "broadcast");
            it.put(it.cman, "transport", "udpb", position);
            continue;
        }
        let group = it.create(it.cman, "multicast", object);
        it.copy(object, "mcastaddr", group, "addr");
        if let Some(ttl) = it.number(object, "ttl", 0..=255) {
            it.put(group, "ttl", ttl.to_string(), it.position(object, "ttl"));
        }
    }
}

/// Converts `ip_version`, and warns of a `link_mode` that has an effect on Corosync.
fn selection(it: &mut Translation<'_>, totem: Option<Handle>, is_knet: bool) {
    let nodes = it.sections(it.section("nodelist"), "node");
    let is_used = |key: &&&str| nodes.iter().any(|node| it.text(Some(*node), key).is_some());
    let links = ADDRESSES.iter().filter(is_used).count();
    let mode = it.text(totem, "link_mode").filter(|(mode, _)| mode != "passive");
    if let Some((mode, _)) = mode.filter(|_| is_knet && links > 1) {
        let what = format!(
            "{} has no effect: messages use one link at a time, as with passive",
            quoted(&mode)
        );
        it.warning(totem, Some("link_mode"), what);
    }
    let group = |interface: &Handle| it.text(Some(*interface), "mcastaddr");
    let has_v6_group =
        it.sections(totem, "interface").iter().filter_map(group).any(|(it, _)| it.contains(':'));
    let default = if it.is(totem, "transport", "udp") && !has_v6_group { "ipv4" } else { "ipv6-4" };
    let (version, position) = it.text(totem, "ip_version").unwrap_or((default.to_owned(), None));
    if IpVersion::parse(&version).is_none() {
        let what = format!("{} is none of ipv4, ipv6, ipv4-6 and ipv6-4", quoted(&version));
        it.error(totem, Some("ip_version"), what);
    }
    it.put(it.cman, "ip_version", version, position);
}

/// Converts `ip_dscp`: a number, or the name of a code point (RFC 2474, 2597 and 3246).
fn dscp(it: &mut Translation<'_>, totem: Option<Handle>) {
    let Some((text, position)) = it.text(totem, "ip_dscp") else { return };
    let lower = text.to_ascii_lowercase();
    let value = match lower.as_bytes() {
        b"ef" => Some(46),
        [b'c', b's', class @ b'0'..=b'7'] => Some((class - b'0') << 3),
        [b'a', b'f', class @ b'1'..=b'4', drop @ b'1'..=b'3'] => {
            Some((class - b'0') << 3 | (drop - b'0') << 1)
        }
        _ => match lower.strip_prefix("0x") {
            Some(digits) => u8::from_str_radix(digits, 16).ok(),
            None => lower.parse().ok(),
        },
    };
    match value.filter(|value| *value < 64) {
        Some(value) => it.put(it.cman, "dscp", value.to_string(), position),
        None => {
            let names = "cs0 to cs7, af11 to af43, or ef";
            let what = format!("{} is neither a number from 0 to 63 nor {names}", quoted(&text));
            it.error(totem, Some("ip_dscp"), what);
        }
    }
}

/// Converts the key. Packets are always encrypted. If encryption is off for Corosync, the hosts
/// need no key file, and meet with the key that is derived from the name of the cluster.
fn key(it: &mut Translation<'_>, totem: Option<Handle>, is_knet: bool) {
    let written = |key: &str| it.text(totem, key).map(|(word, _)| word.to_ascii_lowercase());
    let (cipher, hash) = (written("crypto_cipher"), written("crypto_hash"));
    let secauth = written("secauth").is_some_and(|word| word == "on" || word == "yes");
    let asks = |word: &Option<String>| word.as_deref().map_or(secauth, |word| word != "none");
    if asks(&cipher) || asks(&hash) {
        match (it.text(totem, "keyfile"), it.text(totem, "key")) {
            (Some((file, position)), _) => it.put(it.cman, "keyfile", file, position),
            (None, None) => it.put(it.cman, "keyfile", KEYFILE, None),
            (None, Some((key, position))) => {
                // All nodes truncate a longer key at the same position.
                let fits = |end: &usize| key.is_char_boundary(*end);
                let end = (0..=MAX_KEY_LEN.min(key.len())).rfind(fits).unwrap_or_default();
                it.put(it.totem, "key", key.get(..end).unwrap_or_default(), position);
            }
        }
        return;
    }
    if is_knet {
        let keys = ["crypto_cipher", "secauth", "crypto_hash"];
        let key = keys.into_iter().find(|key| it.text(totem, key).is_some());
        let later = "; Corosync after 3.1.10 uses the key file without them";
        let what = format!(
            "packets are encrypted anyway, with a key that the nodes agree on when all have met: \
             set crypto_cipher and crypto_hash to require a key file{}",
            if key.is_none() { later } else { "" }
        );
        it.warning(totem, key, what);
    }
}
