---
# Lets this node log in to the hosts in clusterd_unreached during this run. cluster apply then exchanges the lasting keys.
- name: Read the host keys
  ansible.builtin.shell: cut -d ' ' -f 1,2 /etc/ssh/ssh_host_*_key.pub
  delegate_to: "{{ item }}"
  loop: "{{ clusterd_unreached }}"
  register: clusterd_host_keys
  changed_when: false

- name: Create the directory of ssh
  ansible.builtin.file:
    path: /root/.ssh
    state: directory
    mode: "0700"
  delegate_to: "{{ item }}"
  loop: "{{ [inventory_hostname] + clusterd_unreached }}"

- name: Trust the host keys
  ansible.builtin.known_hosts:
    path: /root/.ssh/known_hosts
    name: "{{ node }}"
    key: "{{ node }} {{ item.1 }}"
  vars:
    node: "{{ hostvars[item.0.item].clusterd_node_name | default(item.0.item) }}"
  loop: "{{ clusterd_host_keys.results | subelements('stdout_lines') }}"
  loop_control:
    label: "{{ node }}"

# FIPS mode refuses the first type.
- name: Create a key for this run
  ansible.builtin.shell: >-
    for type in ed25519 ecdsa rsa; do
    ssh-keygen -q -t $type -N '' -C clusterd-ansible -f {{ clusterd_key | quote }} && break; done;
    cat {{ clusterd_key | quote }}.pub
  register: clusterd_public_key
  changed_when: true

- name: Authorize the key
  ansible.builtin.lineinfile:
    path: /root/.ssh/authorized_keys
    regexp: " clusterd-ansible$"
    line: "restrict {{ clusterd_public_key.stdout }}"
    create: true
    mode: "0600"
  delegate_to: "{{ item }}"
  loop: "{{ clusterd_unreached }}"
