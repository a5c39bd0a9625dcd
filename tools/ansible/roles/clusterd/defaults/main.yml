---
# Template of the description, a cluster.conf without a version.
clusterd_description: cluster.xml.j2
# Passwords by file name. The description refers to them with password_file="NAME".
clusterd_passwords: {}
# Directory for both on the nodes.
clusterd_directory: /etc/cluster/description
# The credentials of the bucket, for a new cluster with such a witness.
clusterd_witness_credentials: ""
# Whether to accept the objections of cluster apply.
clusterd_force: false
# Hosts of the inventory that the first node has to reach with ssh. Add a host with corosync-qnetd.
clusterd_ssh_hosts: "{{ ansible_play_hosts }}"
