//! The Ansible collection of the package creates a cluster on hosts that have never met.

use lab::systemd::Image;
use testbed::scratch::Scratch;

use super::week::read;
use super::{play, prepared};

#[test]
#[ignore = "root"]
fn ansible_creates_a_cluster_on_hosts_without_access_to_each_other() {
    let scratch = Scratch::new("cluster-ansible").expect("the temporary directory is writable");
    let mut image = Image::default();
    image.provisioning = true;
    let mut hosts = prepared(image, &read("first-cluster.md"), scratch.path());
    let page = crate::live::script("tutorial/ansible.txt");
    for (name, kind) in [("site.yml", "yaml\n"), ("cluster.xml.j2", "xml\n")] {
        let text = super::blocks(page, kind).next().expect("the page has the file");
        hosts.write(0, &format!("/shared/{name}"), text);
    }
    play(&mut hosts, page);
}
