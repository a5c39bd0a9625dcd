---
- name: Create the directory of the description
  ansible.builtin.file:
    path: "{{ clusterd_directory }}"
    state: directory
    mode: "0700"

- name: Write the passwords
  ansible.builtin.copy:
    dest: "{{ clusterd_directory }}/{{ item.key }}"
    content: "{{ item.value }}\n"
    mode: "0600"
  loop: "{{ clusterd_passwords | dict2items }}"
  no_log: true

- name: Write the description
  ansible.builtin.template:
    src: "{{ clusterd_description }}"
    dest: "{{ clusterd_directory }}/cluster.xml"
    mode: "0600"

- name: Apply the description
  ansible.builtin.command:
    argv: [cluster, apply, --json, "{{ clusterd_directory }}/cluster.xml"]
  register: clusterd_applied
  changed_when: clusterd_applied.stdout != "" and (clusterd_applied.stdout | from_json).changed
  run_once: true
