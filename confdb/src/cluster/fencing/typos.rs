//! Warnings about misspelled fence agents and attributes, and about nodes without a fence method.
//!
//! The lists contain the agents of Debian's fence-agents and the attributes that CMAN's agents
//! accepted. Custom agents may have any name and attributes, so only near matches are reported.

use super::{descendants, text};
use crate::cluster::reader::Reader;
use crate::cluster::schema::is_typo;
use crate::error::Fault;
use crate::spelling::nearest;
use crate::tree::Handle;

/// Names of fence agents, without the prefix `fence_`.
const AGENTS: &str = "\
    aliyun alom amt apc apc_snmp aws azure_arm bladecenter brocade cdu cisco_mds cisco_ucs \
    compute crosslink cyberpower_ssh docker drac drac5 eaton_snmp ecloud emerson eps evacuate \
    gce hds_cb heuristics_ping hpblade ibm_powervs ibm_vpc ibmblade ibmz idrac ifmib ilo ilo2 \
    ilo3 ilo3_ssh ilo4 ilo4_ssh ilo5 ilo5_ssh ilo_moonshot ilo_mp ilo_ssh imm intelmodular ipdu \
    ipmilan ipmilanplus ironic kdump kubevirt ldom lindypdu lpar mpath netio openstack ovh \
    powerman pve raritan raritan_px3 rcd_serial redfish rhevm rsa rsb sanbox2 sanlock sbd scsi \
    skalar tripplite_snmp vbox virsh virt vmware vmware_rest vmware_soap vmware_vcloud watchdog \
    wti xenapi xvm zvmip";

/// Attributes of all fence agents.
pub(crate) const ATTRIBUTES: &str = "\
    access_key action agent amttool_path api_path api_type api_version apikey apitimeout \
    apiversion aptpl auth auth_url baremetalsolution blade boot_option boto3_debug cacert cipher \
    cloud cmd_prompt command_prompt community compute_domain connect_retries connect_timeout \
    cookie_file corosync_cmap_path crn crosscableip \
    cut_off_suffices debug debug_file delay devices diag \
    disable_http_filter disable_ssl disable_timeout domain drac_version earlyexit email \
    endpoint_type errortimeout exec fabric_fencing family filter force force_on gnutlscli_path \
    graceful hash help hexadecimal_kg hidden_page hmc_version host_os hostname identity_file \
    inet4_only inet6_only insecure instance instance_filtering interface ip ipaddr ipmitool_path \
    ipmitool_timeout ipport key key_file key_value kubeconfig lanplus limit load_on_activate \
    logfile login login_timeout managed method missing_as_off module_name modulename \
    mpathpersist_path msi multicast_address multicast_interface name namespace network_fencing \
    network_mask never_paused no_login no_off no_on no_password no_port no_shared_storage \
    no_status node node_name nodename notls on_target openrc openstack_path operation_timeout \
    option page partition passwd passwd_script password password_script path ping_count \
    ping_good_count ping_interval ping_maxfail ping_targets ping_timeout plug plug_separator \
    plugzonemap port port_as_ip power_timeout power_wait powerman_path privlvl project \
    project_domain project_domain_name project_name proxy proxyhost proxyport pve_node \
    pve_node_auto quiet ram_role random_sleep_range read_retries read_timeout readonly record_only \
    redfish_uri region region_name resourceGroup retries retry_on retrysleep ribcl ribcl_version \
    runonfail runonwarn sbd_path secret_key secure self separator serial_device serial_params \
    serial_port server serviceaccount session_url sg_persist_path sg_turs_path shell_timeout snmp \
    snmp_auth_prot snmp_priv_passwd snmp_priv_passwd_script snmp_priv_prot snmp_sec_level \
    snmp_version snmpget_path snmpset_path snmpwalk_path ssh ssh_options ssh_path ssl ssl_insecure \
    ssl_secure stackdriver_logging status_file stonith_status_sleep store_path suborg \
    subscriptionId subsystem sudo sudo_path suppress_errors switch systems_uri target telnet \
    telnet_path tenantId tenant_name test_only timeout tls1.0 tlscacert tlscert tlskey token \
    token_file trust_status type uri use_cookies use_sudo use_uuid user_domain user_domain_name \
    userid username uuid vboxmanage_path verbose verbose_level version vgs_path vmid vmmonitor \
    vmtype vmware_datacenter vmware_type warntimeout web without_metadata zone";

/// Maximum number of devices to check, since the search for similar names is slow.
pub(super) const MAX_DEVICES: usize = 1000;

/// Checks a fence device, either a `fencedevice` or the `device` of a node.
pub(super) fn device(reader: &mut Reader<'_>, device: Handle) {
    let tree = reader.tree();
    if let Some(agent) = text(tree, device, "agent") {
        self::agent(reader, device, &agent);
    }
    for key in tree.keys(device) {
        let name = key.name.replace('-', "_");
        let known = || ATTRIBUTES.split_ascii_whitespace();
        if known().any(|known| known.eq_ignore_ascii_case(&name)) {
            continue;
        }
        if let Some(meant) = nearest(&name, known()) {
            let fault = Fault::new(format!("no fence agent has an attribute {}", key.name));
            // A custom agent may have an attribute with a similar name.
            let is_typo = is_typo(&name, meant);
            let fault = if is_typo { fault.meant(meant) } else { fault.expected(meant) };
            reader.warning(Some(device), Some(&key.name), fault);
        }
    }
}

/// Shorter agent names are not checked for typos.
const MIN_LEN: usize = 5;

fn agent(reader: &mut Reader<'_>, device: Handle, agent: &str) {
    if agent == "fence_manual" {
        let what = "fence_manual does not switch the node off: an operator must confirm that it \
                    is off";
        let fault = Fault::new(what).expected("the agent of a device that switches the node off");
        return reader.warning(Some(device), Some("agent"), fault);
    }
    let Some(name) = agent.strip_prefix("fence_") else { return };
    let known = || AGENTS.split_ascii_whitespace();
    // Many valid short names differ by only one letter.
    if name.len() < MIN_LEN || known().any(|known| known == name) {
        return;
    }
    // A later release may have an agent for a newer model, such as `fence_ilo6`.
    let model = |name: &str| name.trim_end_matches(|letter: char| letter.is_ascii_digit()).len();
    let meant = nearest(name, known());
    if let Some(meant) = meant.filter(|meant| meant[..model(meant)] != name[..model(name)]) {
        let fault = Fault::new(format!("Debian has no fence agent {agent}"));
        reader.warning(Some(device), Some("agent"), fault.expected(format!("fence_{meant}")));
    }
}

/// Warns about nodes without a fence method in a cluster with services: their services would not
/// fail over, unless they have leases.
pub(super) fn nodes(reader: &mut Reader<'_>, cluster: Handle) {
    let tree = reader.tree();
    let nodes: Vec<Handle> = descendants(tree, cluster, &["clusternodes", "clusternode"]).collect();
    let services =
        crate::resources::TOP_LEVEL.iter().flat_map(|it| descendants(tree, cluster, &["rm", *it]));
    if nodes.len() < 2 || services.count() == 0 || crate::cluster::lease::replaces_fencing(tree) {
        return;
    }
    for node in nodes {
        if descendants(tree, node, &["fence", "method", "device"]).next().is_none() {
            let name = text(tree, node, "name").unwrap_or_default();
            let what = format!(
                "{name} has no fence method: if it is lost, its services stay down until an \
                 operator confirms that it is off"
            );
            let fault = Fault::new(what).expected("a fence element with a method and a device");
            reader.warning(Some(node), None, fault);
        }
    }
}
