//! Property test for the LDAP mapping: random configurations are converted from XML to LDIF, stored
//! in a real server, and must come back with the same objects. The reference is the tree of the XML
//! file.

use std::cell::Cell;
use std::fs;

use clap::Parser;
use confdb::{Handle, Tree};
use ldap::source::DirectoryOptions;
use ldap::text;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use tools::ldif::to_ldif;

use super::server::{BASE, Server};
use super::tool;

/// Number of random configurations.
const CASES: u32 = 48;

/// An object with sorted keys. Its children are sorted only where their order has no meaning.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Object {
    element: String,
    keys: Vec<(String, String)>,
    inner: Vec<Object>,
}

fn object(tree: &Tree, handle: Handle) -> Object {
    let element = tree.name(handle).to_owned();
    let mut keys: Vec<(String, String)> =
        tree.keys(handle).iter().map(|key| (key.name.clone(), key.value.to_string())).collect();
    keys.sort();
    let mut inner: Vec<Object> =
        tree.children(handle).iter().map(|&child| object(tree, child)).collect();
    if ["cluster", "clusternodes", "fencedevices"].contains(&element.as_str()) {
        inner.sort();
    }
    Object { element, keys, inner }
}

fn read(source: &str, text: &[u8]) -> Object {
    let loaded = confdb::load::xml::load(source, text);
    assert!(loaded.well_formed, "{:?}", loaded.problems);
    object(&loaded.tree, loaded.tree.children(Handle::ROOT)[0])
}

fn quoted(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

/// Fence methods with devices.
fn fence() -> impl Strategy<Value = String> {
    let device = (0..2_u8, 1..9_u8)
        .prop_map(|(device, port)| format!("<device name=\"dev{device}\" port=\"{port}\"/>"));
    vec(vec(device, 0..3), 0..4).prop_map(|methods| {
        // Names whose alphabetical order is reversed.
        let count = methods.len();
        let method = |(index, devices): (usize, Vec<String>)| {
            format!("<method name=\"m{}\">{}</method>", count - index, devices.concat())
        };
        let methods: String = methods.into_iter().enumerate().map(method).collect();
        format!("<fence>{methods}</fence>")
    })
}

fn nodes() -> impl Strategy<Value = String> {
    let node = (fence(), 1..4_u8);
    (vec(node, 1..6), any::<bool>()).prop_map(|(nodes, backwards)| {
        let node = |(index, (fence, votes)): (usize, (String, u8))| {
            let id = if backwards { 9 - index } else { index + 1 };
            let keys = format!("name=\"n{index}\" nodeid=\"{id}\" votes=\"{votes}\"");
            format!("<clusternode {keys}>{fence}</clusternode>")
        };
        let nodes: String = nodes.into_iter().enumerate().map(node).collect();
        format!("<clusternodes>{nodes}</clusternodes>")
    })
}

/// A resource with nested resources. It has a name, a reference, or neither.
fn resource() -> impl Strategy<Value = String> {
    let element = prop::sample::select(vec!["script", "fs", "clusterfs"]);
    let key = prop::sample::select(vec!["name", "ref", "__max_failures"]);
    let value = "[!-~]([ -~]{0,10}[!-~])?";
    let start = (element, key, value);
    let leaf = start.prop_map(|(element, key, value)| {
        (element, format!("<{element} {key}=\"{}\"", quoted(&value)))
    });
    let alone = leaf.clone().prop_map(|(_, start)| format!("{start}/>"));
    alone.prop_recursive(3, 8, 3, move |inner| {
        (leaf.clone(), vec(inner, 0..3))
            .prop_map(|((element, start), inner)| format!("{start}>{}</{element}>", inner.concat()))
    })
}

fn manager() -> impl Strategy<Value = String> {
    let domain = vec((0..5_u8, 1..9_u8), 0..4);
    let services = vec(vec(resource(), 0..3), 0..3);
    (vec(domain, 0..3), vec(resource(), 0..4), services).prop_map(|(domains, all, services)| {
        let domain = |(index, nodes): (usize, Vec<(u8, u8)>)| {
            let node = |(node, priority): (u8, u8)| {
                format!("<failoverdomainnode name=\"n{node}\" priority=\"{priority}\"/>")
            };
            let nodes: String = nodes.into_iter().map(node).collect();
            format!("<failoverdomain name=\"d{index}\" ordered=\"1\">{nodes}</failoverdomain>")
        };
        let domains: String = domains.into_iter().enumerate().map(domain).collect();
        let service = |(index, inner): (usize, Vec<String>)| {
            format!("<service name=\"s,{index}+\" autostart=\"0\">{}</service>", inner.concat())
        };
        let services: String = services.into_iter().enumerate().map(service).collect();
        format!(
            "<rm><failoverdomains>{domains}</failoverdomains><resources>{}</resources>\
             {services}</rm>",
            all.concat()
        )
    })
}

fn configuration() -> impl Strategy<Value = String> {
    (nodes(), manager(), 1..1000_u32, "[a-z]{1,15}").prop_map(|(nodes, manager, version, name)| {
        let devices = "<fencedevices><fencedevice name=\"dev1\" agent=\"fence_x\" passwd=\" \
                       p\"/><fencedevice name=\"dev0\" agent=\"fence_y\"/></fencedevices>";
        format!(
            "<cluster name=\"{name}\" config_version=\"{version}\">\
             <cman wait_for_all=\"1\" ldap_watch=\"yes\"/>{nodes}{devices}{manager}</cluster>"
        )
    })
}

#[test]
#[ignore = "package slapd"]
fn every_configuration_round_trips_through_a_server() {
    let server = Server::start("generated", "");
    let url = server.url();
    let case = Cell::new(0);
    let mut runner =
        TestRunner::new(Config { failure_persistence: None, ..Config::with_cases(CASES) });
    let ran = runner.run(&configuration(), |xml| {
        // Each case has a separate entry, because the entries of earlier cases are not removed.
        case.set(case.get() + 1);
        let own = format!("case{}", case.get());
        let base = format!("cn={own},{BASE}");
        let conf = server.file("generated.conf");
        fs::write(&conf, &xml).expect("the file is writable");
        let ldif = tool(to_ldif, &[&base, "--from", &conf]);
        server.add(&format!("dn: {base}\ncn: {own}\nobjectClass: nsContainer\n\n{ldif}"));
        let words = ["clusterd directory", "--url", &url, "--base", &base];
        let fetched = text(&DirectoryOptions::parse_from(words)).expect("it exists");
        prop_assert_eq!(read("fetched", fetched.as_bytes()), read("xml", xml.as_bytes()));
        Ok(())
    });
    if let Err(why) = ran {
        panic!("{why}");
    }
}
