---
- name: Test the logins
  ansible.builtin.shell: >-
    login() { ssh -o BatchMode=yes -o ConnectTimeout=10 "$@" -- {{ node | quote }} true; };
    login -i /etc/cluster/ssh_key || login
  vars:
    node: "{{ hostvars[item].clusterd_node_name | default(item) }}"
  loop: "{{ clusterd_ssh_hosts | reject('eq', inventory_hostname) | list }}"
  register: clusterd_logins
  check_mode: false
  changed_when: false
  failed_when: false

- name: Create a directory for this run
  ansible.builtin.tempfile:
    path: /run
    prefix: clusterd-ansible-
    state: directory
  register: clusterd_run
  check_mode: false
  changed_when: false

- name: Run cluster apply
  vars:
    clusterd_unreached: "{{ clusterd_logins.results | rejectattr('rc', 'eq', 0) | map(attribute='item') | list }}"
    clusterd_key: "{{ clusterd_run.path }}/.ssh_key"
  block:
    - name: Grant access
      ansible.builtin.include_tasks: access.yml
      when: clusterd_unreached | length > 0 and not ansible_check_mode

    - name: Prepare the dry run
      ansible.builtin.include_tasks: preview.yml
      when: ansible_check_mode

    - name: Report hosts without access
      ansible.builtin.debug:
        msg: "The difference is unknown until {{ inventory_hostname }} has access to {{ clusterd_unreached | join(', ') }}"
      changed_when: true
      when: clusterd_unreached | length > 0 and ansible_check_mode

    - name: Apply the description
      ansible.builtin.command:
        argv: "{{ (agent if clusterd_unreached else []) + ['cluster', 'apply', '--json', file] + options }}"
      vars:
        agent: [ssh-agent, sh, -c, 'ssh-add -q "$0" && exec "$@"', "{{ clusterd_key }}"]
        file: "{{ clusterd_run.path if ansible_check_mode else clusterd_directory }}/cluster.xml"
        options: "{{ ['--dry-run'] * ansible_check_mode + ['--force'] * (clusterd_force | bool) }}"
      register: clusterd_applied
      check_mode: false
      changed_when: clusterd_applied.stdout != "" and (clusterd_applied.stdout | from_json).changed
      when: not (clusterd_unreached and ansible_check_mode)

    - name: Show the difference, its effects and the warnings
      ansible.builtin.debug:
        msg: "{{ lines }}"
      vars:
        outcome: "{{ clusterd_applied.stdout | from_json }}"
        written: "{{ outcome.steps | selectattr('write.text', 'defined') | map(attribute='write.text') | first | default('') }}"
        lines: "{{ (outcome.difference or written).splitlines() + outcome.effects + outcome.findings }}"
      when: clusterd_applied is not skipped and lines | length > 0

  always:
    - name: Remove the directory of this run, with its key
      ansible.builtin.file:
        path: "{{ clusterd_run.path }}"
        state: absent
      check_mode: false
      changed_when: false
      diff: false

    - name: Revoke the key
      ansible.builtin.lineinfile:
        path: /root/.ssh/authorized_keys
        regexp: " clusterd-ansible$"
        state: absent
      delegate_to: "{{ item }}"
      loop: "{{ [] if ansible_check_mode else clusterd_unreached }}"
