---
- name: Check that YAML has not read a password as a number or a list
  ansible.builtin.assert:
    that: clusterd_passwords.values() | reject('string') | reject('vault_encrypted') | list | length == 0
    fail_msg: Put each value of clusterd_passwords in quotation marks, and end a template with the filter string.
    quiet: true

- name: Create the directory of the description
  ansible.builtin.file:
    path: "{{ clusterd_directory }}"
    state: directory
    mode: "0700"

# Without the filter, Ansible converts a text that looks like a list.
- name: Write the passwords
  ansible.builtin.copy:
    dest: "{{ clusterd_directory }}/{{ item.key }}"
    content: "{{ (item.value ~ '\n') | string }}"
    mode: "0600"
  loop: "{{ clusterd_passwords | dict2items }}"
  no_log: true

# Only cluster witness add replaces them, because it tests them first.
- name: Write the first credentials of the witness
  ansible.builtin.copy:
    dest: /etc/cluster/witness.credentials
    content: "{{ (clusterd_witness_credentials ~ '\n') | string }}"
    mode: "0600"
    force: false
  when: clusterd_witness_credentials | length > 0
  no_log: true

- name: Write the description
  ansible.builtin.template:
    src: "{{ clusterd_description }}"
    dest: "{{ clusterd_directory }}/cluster.xml"
    mode: "0600"
  # It may have passwords. The difference of the cluster is shown without them.
  diff: false

- name: Apply the description on the first node
  ansible.builtin.import_tasks: apply.yml
  run_once: true
