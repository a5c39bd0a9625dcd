//! How a browser reaches the monitor, which decides whether its operator may log in.
//!
//! The monitor speaks plain HTTP, so a password must not reach it over the network. It accepts one
//! only from this host: through an SSH tunnel, or through a reverse proxy that reports HTTPS. Every
//! form must come from the page itself (`Origin`), which prevents CSRF.

use std::net::{IpAddr, SocketAddr};

use hyper::header::{AsHeaderName, COOKIE, HOST, ORIGIN, REFERER, USER_AGENT};
use hyper::{HeaderMap, Uri, Version};

/// The last proxy adds its entries at the end.
const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_PROTO: &str = "x-forwarded-proto";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Visit {
    /// Address of the monitor where the connection arrived.
    pub(super) at: SocketAddr,
    /// Source of the connection.
    pub(super) peer: SocketAddr,
    /// Address of the browser, for the log and the limit of wrong passwords.
    pub(super) client: String,
    /// Whether nobody in the network can read or change what the browser sends.
    pub(super) is_private: bool,
    /// Whether the request may come through a proxy that reports nothing, and so looks private.
    pub(super) may_be_proxied: bool,
    /// Whether a proxy reports HTTPS.
    is_https: bool,
    /// Address of the page without its path, as the browser has to send it in `Origin`.
    site: String,
    origin: Option<String>,
    /// Session token from the cookie.
    pub(super) session: Option<String>,
}

impl Visit {
    pub(super) fn new(
        source: SocketAddr,
        at: SocketAddr,
        version: Version,
        headers: &HeaderMap,
    ) -> Self {
        let peer = source.ip().to_canonical();
        let at = SocketAddr::new(at.ip().to_canonical(), at.port());
        // From this host to one of its own addresses.
        let is_local = peer.is_loopback() || peer == at.ip();
        let last = |name: &'static str| {
            let all = headers.get_all(name).iter().next_back()?.to_str().ok()?;
            all.rsplit(',').next().map(|it| it.trim().to_owned())
        };
        let forwarded = last(FORWARDED_FOR).filter(|_| is_local);
        let is_https = is_local && last(FORWARDED_PROTO).as_deref() == Some("https");
        let host = text(headers, HOST).unwrap_or_default();
        let is_tunnel = is_local && forwarded.is_none() && is_loopback(name_and_port(&host).0);
        let site = format!("{}://{host}", if is_https { "https" } else { "http" });
        let mut visit = Self {
            at,
            peer: source,
            client: forwarded.map_or_else(|| peer.to_string(), |text| forwarded_client(&text)),
            may_be_proxied: !is_https && may_be_proxied(&host, version, headers),
            is_private: is_https || is_tunnel,
            is_https,
            site,
            origin: text(headers, ORIGIN),
            session: None,
        };
        let cookies = headers.get_all(COOKIE).iter().filter_map(|it| it.to_str().ok());
        let mut cookies = cookies.flat_map(|line| line.split(';')).filter_map(|it| {
            let (name, value) = it.trim().split_once('=')?;
            Some((name, value))
        });
        let name = visit.cookie_name();
        visit.session = cookies.find(|(it, _)| *it == name).map(|(_, token)| token.to_owned());
        visit
    }

    /// Whether a form was sent by the page itself, and not by another site.
    pub(super) fn is_own_form(&self) -> bool {
        self.origin.as_ref() == Some(&self.site)
    }

    /// Browsers send cookies to all ports of a host. With its port in the name, an operator can use
    /// tunnels to several nodes at the same time.
    fn cookie_name(&self) -> String {
        format!("cluster_monitor_{}", name_and_port(&self.site).1.unwrap_or("web"))
    }

    /// The header that stores a session in the browser, or removes it if there is no token.
    pub(super) fn set_cookie(&self, token: Option<&str>) -> String {
        let name = self.cookie_name();
        let secure = if self.is_https { "; Secure" } else { "" };
        // Without an age, the cookie ends with the browser.
        let age = if token.is_none() { "; Max-Age=0" } else { "" };
        let token = token.unwrap_or_default();
        format!("{name}={token}; HttpOnly; SameSite=Strict{age}{secure}")
    }
}

/// The address that a proxy reports. All loopback addresses are one client, because a local user
/// can choose any of them.
fn forwarded_client(text: &str) -> String {
    let address = text.parse::<IpAddr>().or_else(|_| text.parse().map(|it: SocketAddr| it.ip()));
    match address.map(|address| address.to_canonical()) {
        Ok(address) if address.is_loopback() => "localhost".to_owned(),
        Ok(address) => address.to_string(),
        Err(_) => "unknown".to_owned(),
    }
}

/// By default, nginx replaces `Host` by the address of the monitor and adds no header.
/// A browser proves a tunnel: it sends `Sec-Fetch-Site` only to loopback addresses and over HTTPS,
/// and names the page that it comes from. Other clients have to ask for `localhost`.
fn may_be_proxied(host: &str, version: Version, headers: &HeaderMap) -> bool {
    let page = text(headers, ORIGIN).or_else(|| text(headers, REFERER));
    let page = page.and_then(|page| page.parse::<Uri>().ok());
    if headers.contains_key("sec-fetch-site") {
        return false;
    }
    if let Some(page) = page {
        return !page.host().is_some_and(is_loopback);
    }
    let is_browser = text(headers, USER_AGENT).is_some_and(|it| it.starts_with("Mozilla/"));
    is_browser || version < Version::HTTP_11 || name_and_port(host).0 != "localhost"
}

fn text(headers: &HeaderMap, name: impl AsHeaderName) -> Option<String> {
    headers.get(name)?.to_str().ok().map(str::to_owned)
}

fn name_and_port(host: &str) -> (&str, Option<&str>) {
    let is_number = |port: &str| !port.is_empty() && port.bytes().all(|it| it.is_ascii_digit());
    match host.rsplit_once(':') {
        Some((name, port)) if is_number(port) => (name, Some(port)),
        Some(_) | None => (host, None),
    }
}

fn is_loopback(name: &str) -> bool {
    let address = name.trim_start_matches('[').trim_end_matches(']');
    name == "localhost" || address.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn visit(peer: &str, headers: &[(&'static str, &str)]) -> Visit {
        let header = |(name, value): &(&'static str, &str)| {
            let value = value.parse().expect("it is valid");
            (hyper::header::HeaderName::from_static(name), value)
        };
        let headers = headers.iter().map(header).collect();
        let at = SocketAddr::from(([192, 0, 2, 1], 9664));
        let peer = SocketAddr::new(peer.parse().expect("it is an address"), 40_000);
        Visit::new(peer, at, Version::HTTP_11, &headers)
    }

    #[test]
    fn passwords_are_accepted_only_over_private_paths() {
        let https = ("x-forwarded-proto", "https");
        let client = ("x-forwarded-for", "10.0.0.1, 192.0.2.9");
        for (peer, headers, is_private) in [
            ("127.0.0.1", vec![("host", "localhost:9664")], true),
            ("::1", vec![("host", "[::1]:9664")], true),
            ("::ffff:127.0.0.1", vec![("host", "127.0.0.1")], true),
            ("192.0.2.1", vec![("host", "localhost:9664")], true),
            ("127.0.0.1", vec![("host", "ha.example.com"), https, client], true),
            // A proxy without HTTPS, and one that does not report it.
            ("127.0.0.1", vec![("host", "127.0.0.1:9664"), client], false),
            ("127.0.0.1", vec![("host", "ha.example.com")], false),
            ("127.0.0.1", vec![], false),
            // Anybody can send these headers.
            ("192.0.2.9", vec![("host", "localhost:9664"), https], false),
            ("192.0.2.9", vec![("host", "192.0.2.1:9664")], false),
        ] {
            assert_eq!(visit(peer, &headers).is_private, is_private, "{peer} {headers:?}");
        }
        assert_eq!(visit("127.0.0.1", &[client]).client, "192.0.2.9");
        assert_eq!(visit("192.0.2.7", &[client]).client, "192.0.2.7");
    }

    #[test]
    fn forms_of_other_sites_are_detected() {
        let host = ("host", "localhost:9664");
        let own = |headers: &[_]| visit("127.0.0.1", headers).is_own_form();
        assert!(own(&[host, ("origin", "http://localhost:9664")]));
        assert!(own(&[host, ("origin", "https://localhost:9664"), ("x-forwarded-proto", "https")]));
        assert!(!own(&[host]), "every browser sends it");
        for other in ["null", "http://localhost:9665", "https://localhost:9664", "http://evil"] {
            assert!(!own(&[host, ("origin", other)]), "{other}");
        }
    }

    #[test]
    fn each_port_has_its_own_cookie() {
        let cookies = ("cookie", "a=b; cluster_monitor_9665=two; cluster_monitor_9664=one");
        let at = |host| visit("127.0.0.1", &[("host", host), cookies]);
        assert_eq!(at("localhost:9664").session.as_deref(), Some("one"));
        assert_eq!(at("localhost:9665").session.as_deref(), Some("two"));
        assert_eq!(at("localhost").session, None);
        let cookie = at("localhost:9664").set_cookie(Some("x"));
        assert_eq!(cookie, "cluster_monitor_9664=x; HttpOnly; SameSite=Strict");
        let proxy = visit("127.0.0.1", &[("host", "ha"), ("x-forwarded-proto", "https")]);
        let cookie = "cluster_monitor_web=; HttpOnly; SameSite=Strict; Max-Age=0; Secure";
        assert_eq!(proxy.set_cookie(None), cookie);
    }
}
