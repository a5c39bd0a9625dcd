---
# Check mode has not written the files, so the dry run reads copies in the directory of this run.
- name: Copy the files for the dry run
  check_mode: false
  diff: false
  block:
    - name: Copy the present files
      ansible.builtin.shell: >-
        test ! -d {{ clusterd_directory | quote }} || cp -RL {{ clusterd_directory | quote }}/. {{ clusterd_run.path | quote }}
      changed_when: false

    - name: Copy the passwords
      ansible.builtin.copy:
        dest: "{{ clusterd_run.path }}/{{ item.key }}"
        content: "{{ (item.value ~ '\n') | string }}"
        mode: "0600"
      loop: "{{ clusterd_passwords | dict2items }}"
      no_log: true
      changed_when: false

    - name: Copy the description
      ansible.builtin.template:
        src: "{{ clusterd_description }}"
        dest: "{{ clusterd_run.path }}/cluster.xml"
        mode: "0600"
      changed_when: false
