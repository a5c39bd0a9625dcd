//! Generates a `corosync.conf` from a seed, with the keys of corosync.conf(5), votequorum(5) and
//! corosync-qdevice(8), their edge values, and the spellings that Corosync's parser accepts.
//!
//! The sections `resources` and `nozzle` are left out: they would open devices of the machine.

use fastrand::Rng;

use super::site::{NETWORKS, address, address6, dual_name};

/// A key, its probability in percent, and its values, separated by `|`.
type Choice = (&'static str, u8, &'static str);

const TOTEM: [Choice; 35] = [
    ("cluster_name", 90, "demo|a-name-of-more-than-fifteen-bytes|two words|x:y|b\u{fc}ro"),
    ("config_version", 40, "0|1|7|4294967295|20240101120000"),
    ("token", 50, "0|200|1000|3000|5000|30000|200000|1000000"),
    ("token_coefficient", 20, "0|1|650|2000"),
    ("consensus", 25, "0|200|6000|36000|1000000"),
    ("token_retransmits_before_loss_const", 15, "0|1|4|10"),
    ("token_retransmit", 8, "0|30|238"),
    ("token_warning", 8, "0|50|100"),
    ("hold", 8, "0|30|180"),
    ("join", 15, "0|30|60|150"),
    ("send_join", 5, "0|80"),
    ("merge", 5, "0|30|400"),
    ("downcheck", 5, "0|2000"),
    ("fail_recv_const", 5, "0|1|5000"),
    ("seqno_unchanged_const", 5, "0|2000"),
    ("heartbeat_failures_allowed", 5, "0|3"),
    ("max_network_delay", 5, "0|100"),
    ("window_size", 10, "0|10|300"),
    ("max_messages", 15, "0|1|20"),
    ("miss_count_const", 5, "0|10"),
    ("netmtu", 8, "0|1400|9000"),
    ("knet_mtu", 5, "0|1400"),
    ("knet_pmtud_interval", 5, "0|60"),
    ("knet_compression_model", 5, "none|zlib|lz4"),
    ("knet_compression_threshold", 5, "0|200"),
    ("knet_compression_level", 5, "0|1|-1"),
    ("block_unlisted_ips", 5, "yes|no|maybe"),
    ("cancel_token_hold_on_retransmit", 5, "yes|no"),
    ("link_mode", 15, "passive|active|rr"),
    ("clear_node_high_bit", 20, "yes|no|on|1|never"),
    ("ip_version", 40, "ipv4|ipv6|ipv4-6|ipv6-4"),
    ("ip_dscp", 8, "0|40|ef|af41|cs5"),
    ("rrp_mode", 5, "none|passive"),
    ("nodeid", 3, "1|9"),
    ("cluster_uuid", 10, "0123456789abcdef0123456789abcdef"),
];

/// Keys of `totem` that only knet accepts.
const CRYPTO: [Choice; 5] = [
    ("crypto_cipher", 30, "none|aes128|aes192|aes256"),
    ("crypto_hash", 70, "none|md5|sha1|sha256|sha256|sha384|sha512"),
    ("crypto_model", 10, "nss|openssl"),
    ("secauth", 20, "on|off|yes"),
    ("keyfile", 15, "/etc/corosync/other.key"),
];

const KNET_INTERFACE: [Choice; 7] = [
    ("mcastport", 40, "2|5405|5407|6000|32000"),
    ("knet_link_priority", 40, "0|1|10|255"),
    ("knet_ping_interval", 10, "0|200"),
    ("knet_ping_timeout", 10, "0|2000"),
    ("knet_ping_precision", 10, "1|2048"),
    ("knet_pong_count", 10, "1|5"),
    ("knet_transport", 10, "udp"),
];

const UDP_INTERFACE: [Choice; 4] = [
    ("mcastport", 50, "5405|5407|6000"),
    ("mcastaddr", 50, "239.255.1.1|226.94.1.1"),
    ("ttl", 20, "1|1|4"),
    ("broadcast", 15, "yes|no|on"),
];

const QUORUM: [Choice; 11] = [
    ("provider", 95, "corosync_votequorum"),
    ("expected_votes", 25, "0|1|2|3|5|100"),
    ("votes", 5, "1|3"),
    ("two_node", 30, "0|1|1|2"),
    ("wait_for_all", 35, "0|1|1|255"),
    ("auto_tie_breaker", 25, "0|1|1"),
    ("auto_tie_breaker_node", 20, "lowest|highest|1|2 1|1,2|9 1|none|0"),
    ("last_man_standing", 20, "0|1|1"),
    ("last_man_standing_window", 15, "0|20000|4294967295"),
    ("allow_downscale", 8, "0|1"),
    ("expected_votes_tracking", 8, "0|1"),
];

const DEVICE: [Choice; 5] = [
    ("model", 90, "net"),
    ("votes", 50, "0|1|2"),
    ("timeout", 20, "1000|10000"),
    ("sync_timeout", 20, "3000|30000"),
    ("master_wins", 10, "0|1"),
];

const NET: [Choice; 8] = [
    ("host", 100, "192.168.12.19"),
    ("algorithm", 80, "ffsplit|lms"),
    ("tls", 50, "on|off|required"),
    ("port", 10, "5403"),
    ("tie_breaker", 30, "lowest|highest|2"),
    ("connect_timeout", 10, "5000"),
    ("force_ip_version", 10, "0|4|6"),
    ("keep_active_partition_tie_breaker", 10, "on|off"),
];

const HEURISTICS: [Choice; 5] = [
    ("mode", 90, "on|sync|off"),
    ("timeout", 30, "5000"),
    ("sync_timeout", 30, "15000"),
    ("interval", 30, "30000"),
    ("exec_check", 90, "/usr/bin/test -f /tmp/x"),
];

const LOGGING: [Choice; 11] = [
    ("timestamp", 40, "on|off|hires"),
    ("fileline", 20, "on|off"),
    ("function_name", 20, "on|off"),
    ("blackbox", 10, "on|off"),
    ("to_stderr", 40, "yes|no|on|off"),
    ("to_logfile", 40, "yes|no"),
    ("to_syslog", 40, "yes|no"),
    ("logfile_priority", 20, "alert|crit|debug|emerg|err|info|notice|warning|INFO"),
    ("syslog_priority", 20, "alert|crit|debug|emerg|err|info|notice|warning"),
    ("syslog_facility", 20, "daemon|local0|local7|user|LOCAL4"),
    ("debug", 40, "on|off|off|trace"),
];

const SYSTEM: [Choice; 6] = [
    ("qb_ipc_type", 30, "native|shm|socket"),
    ("sched_rr", 50, "yes|no"),
    ("priority", 30, "max|min|0"),
    ("move_to_root_cgroup", 30, "yes|no|auto"),
    ("allow_knet_handle_fallback", 30, "yes|no"),
    ("state_dir", 30, "/var/lib/corosync"),
];

/// The file for a seed. Its first node is `node1`.
#[must_use]
pub fn file(seed: u64) -> String {
    let mut file = Writer { rng: Rng::with_seed(seed), lines: Vec::new() };
    let transport = file.pick("||knet|knet|udpu|udp");
    let is_knet = !transport.starts_with("udp");
    let mut links: Vec<u8> = vec![0];
    if is_knet && file.chance(50) {
        let mut all = [0, 0, 1, 1, 2, 3, 7];
        file.rng.shuffle(&mut all);
        links = all.into_iter().take(file.rng.usize(1..=NETWORKS.into())).collect();
        links.sort_unstable();
        links.dedup();
    }
    let mut sections = [0, 1, 2, 3];
    file.rng.shuffle(&mut sections);
    for section in sections {
        match section {
            0 => file.totem(transport, &links),
            1 => file.nodelist(&links, is_knet),
            2 => file.quorum(),
            _ => file.others(),
        }
    }
    let end = file.pick("\n|\n|\n|\r\n| \n");
    file.lines.join(end) + file.pick("\n|")
}

struct Writer {
    rng: Rng,
    lines: Vec<String>,
}

impl Writer {
    fn chance(&mut self, percent: u8) -> bool {
        self.rng.u8(0..100) < percent
    }

    fn pick(&mut self, values: &'static str) -> &'static str {
        self.rng.choice(values.split('|').collect::<Vec<_>>()).unwrap_or_default()
    }

    fn line(&mut self, text: &str) {
        if self.chance(4) {
            let comment = self.pick("|# a comment: {|\t#}");
            self.lines.push(comment.to_owned());
        }
        let indent = self.pick("    |    |\t|");
        self.lines.push(format!("{indent}{text}"));
    }

    fn open(&mut self, name: &str) {
        let brace = self.pick(" {| {| {| {|{|: {|\t{");
        self.line(&format!("{name}{brace}"));
    }

    fn key(&mut self, name: &str, value: &str) {
        let colon = self.pick(": |: |: |: |:| : |:\t");
        let is_number = value.parse::<u64>().is_ok() && !name.starts_with("auto_tie_breaker_");
        let is_word = ["clear_node_high_bit", "priority"].contains(&name);
        let sign = if is_number && !is_word && self.chance(6) { self.pick("+|0") } else { "" };
        self.line(&format!("{name}{colon}{sign}{value}"));
    }

    /// Writes some of these keys. A few appear twice, and the last value counts.
    fn some(&mut self, choices: &[Choice]) {
        for (name, percent, values) in choices {
            let times = if self.chance(*percent) { 1 + u8::from(self.chance(3)) } else { 0 };
            for _ in 0..times {
                let value = self.pick(values);
                self.key(name, value);
            }
        }
    }

    fn section(&mut self, name: &str, choices: &[Choice]) {
        self.open(name);
        self.some(choices);
        self.line("}");
    }

    fn totem(&mut self, transport: &str, links: &[u8]) {
        self.open("totem");
        self.key("version", "2");
        if !transport.is_empty() {
            self.key("transport", transport);
        }
        self.some(&TOTEM);
        let is_knet = !transport.starts_with("udp");
        if is_knet {
            self.some(&CRYPTO);
        }
        if is_knet && self.chance(5) {
            self.key("key", &"k".repeat(200));
        }
        for link in links {
            if self.chance(50) {
                continue;
            }
            self.open("interface");
            let key = self.pick("linknumber|linknumber|linknumber|ringnumber");
            self.key(key, &link.to_string());
            self.some(&[("bindnetaddr", 15, "192.168.10.0|192.168.11.0")]);
            self.some(if is_knet { &KNET_INTERFACE } else { &UDP_INTERFACE });
            self.line("}");
        }
        self.line("}");
    }

    fn nodelist(&mut self, links: &[u8], is_knet: bool) {
        let mut hosts: Vec<usize> = (0..self.rng.usize(1..=6)).collect();
        self.rng.shuffle(&mut hosts);
        let forms: [fn(usize, u8) -> String; 5] = [address, address, address, address6, dual_name];
        let form = forms[self.rng.usize(..forms.len())];
        let (has_ids, has_names) = (is_knet || self.chance(60), links != [0] || self.chance(80));
        let (first_id, has_votes) = (self.rng.usize(..4) / 3 * 1000 + 1, self.chance(30));
        self.open("nodelist");
        for host in hosts {
            self.open("node");
            if has_names {
                self.key("name", &format!("node{}", host + 1));
            }
            if has_ids {
                self.key("nodeid", &(first_id + host).to_string());
            }
            self.some(&[("quorum_votes", if has_votes { 60 } else { 0 }, "0|1|1|2|3|300")]);
            for (link, network) in links.iter().zip(0..) {
                self.key(&format!("ring{link}_addr"), &form(host, network));
            }
            self.line("}");
        }
        self.line("}");
    }

    fn quorum(&mut self) {
        self.open("quorum");
        let has_device = self.chance(25);
        // Corosync refuses most other options beside a device.
        let is_plain = has_device && self.chance(80);
        self.some(if is_plain { &QUORUM[..3] } else { &QUORUM });
        let is_dotted = has_device && self.chance(15);
        if is_dotted {
            self.line("}");
        }
        if has_device {
            self.open(if is_dotted { "quorum.device" } else { "device" });
            self.some(&DEVICE);
            self.section("net", &NET);
            if self.chance(20) {
                self.section("heuristics", &HEURISTICS);
            }
            self.line("}");
        }
        if !is_dotted {
            self.line("}");
        }
    }

    fn others(&mut self) {
        if self.chance(60) {
            self.open("logging");
            self.some(&LOGGING);
            self.key("logfile", "/var/log/corosync/corosync.log");
            if self.chance(30) {
                self.section("logger_subsys", &[("subsys", 100, "QUORUM|KNET"), LOGGING[10]]);
            }
            self.line("}");
        }
        for (name, choices) in [
            ("system", &SYSTEM[..]),
            ("uidgid", &[("uid", 70, "root|nobody|1000"), ("gid", 70, "root|1000")]),
            ("amf", &[("mode", 100, "disabled")]),
        ] {
            if self.chance(15) {
                self.section(name, choices);
            }
        }
        if self.chance(10) {
            self.open("resources");
            self.open("system");
            self.section("memory_used", &[("recovery", 100, "none"), ("max", 100, "99")]);
            self.line("}");
            self.line("}");
        }
    }
}
