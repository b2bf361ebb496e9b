---
- name: Reach each host
  ansible.builtin.setup:
    gather_subset: ["!all", network]

- name: Check the inventory
  ansible.builtin.assert:
    that:
      - matriarch_cluster is defined and (matriarch_replication is defined or matriarch_standby_of != '')
      - matriarch_standby_of == '' or ('matriarch_first_cluster' in groups and matriarch_first_server not in matriarch_server_names)
      - matriarch_repository is not defined or matriarch_repository_key is defined
      - matriarch_application is match('([a-z_][a-z0-9_]{0,62})?$') and matriarch_application not in ['postgres', 'replicator', 'rewind_user']
      - matriarch_server_names | length >= 3
      - matriarch_server_names is subset(ansible_play_hosts)
      - ansible_facts.os_family == 'Debian'
      - not matriarch_is_server or matriarch_address in ansible_facts.all_ipv4_addresses + ansible_facts.all_ipv6_addresses
    fail_msg: Nothing was changed. The assertion names what docs/ansible.md requires.
    quiet: true

- name: Check the place for backups
  ansible.builtin.assert:
    that: matriarch_backups is match('(/(?![.][.]?(/|$))[A-Za-z0-9_.+@=-]+)+/?$') and matriarch_standby_of == ''
    fail_msg: >-
      Nothing was changed: matriarch_backups is '{{ matriarch_backups }}'. Expected is an absolute path without spaces, and none for a standby cluster.
      For S3, leave it out, and run matriarchctl backups --setup afterwards.
    quiet: true
  when: matriarch_has_backups

- name: Check that each server is empty or a member
  ansible.builtin.script: check-server.sh {{ matriarch_cluster | quote }} {{ matriarch_listener }}
  register: matriarch_server
  when: matriarch_is_server
  changed_when: false

- name: Look at each host
  ansible.builtin.script:
    cmd: >-
      describe-host.py {{ matriarch_address | quote }} {{ (matriarch_backups if matriarch_is_server else '') | quote }}
      {{ matriarch_ports | join(' ') if matriarch_is_server else '' }}
    executable: "{{ ansible_facts.python.executable }}"
  register: matriarch_described
  changed_when: false
  timeout: 120

- name: Record what each host has
  ansible.builtin.set_fact:
    matriarch_facts: "{{ matriarch_described.stdout_lines | last | from_json }}"

- name: Record the state of each server
  ansible.builtin.set_fact:
    matriarch_host:
      name: "{{ inventory_hostname }}"
      argument: "{{ inventory_hostname }}={{ matriarch_address }}"
      state: "{{ 'pending' if matriarch_pending_dir is directory else matriarch_server.stdout_lines | last }}"
      address: "{{ matriarch_address }}"
      is_empty: "{{ matriarch_is_empty }}"
      for_servers: "{{ matriarch_target | combine({'ports': matriarch_open}) }}"
      for_routers: "{{ matriarch_target | combine({'ports': matriarch_open | select('in', matriarch_ports[:-1]) | list}) }}"
  vars:
    matriarch_is_empty: "{{ matriarch_server.stdout_lines | last == 'new' }}"
    matriarch_target: {name: "{{ inventory_hostname }}", address: "{{ matriarch_address }}"}
    # Where an agent may run, the check takes no port from it, and tries only those that are in use.
    matriarch_open: "{{ matriarch_ports if matriarch_is_empty else matriarch_facts.listening }}"
  when: matriarch_is_server

- name: Check that the files of another cluster are not in the way
  ansible.builtin.assert:
    that: matriarch_members | length > 0 or (matriarch_is_new_cluster and matriarch_files_dir is not exists)
    fail_msg: >-
      Nothing was changed: {{ matriarch_files_dir }} is from an earlier run, and no server is a member of its cluster.
      Repeat that run with its inventory, or move the directory away.
    quiet: true
  when: matriarch_new | length > 0

- name: Check that there is one package to install
  ansible.builtin.assert:
    that: matriarch_package_files | length == 1
    fail_msg: >-
      Nothing was changed: {{ inventory_hostname }} needs one package, but {{ matriarch_package_files | length }} files match {{ matriarch_package }}.
      Build it with npm run package, or name it in matriarch_package.
    quiet: true
  when: matriarch_needs_package_file

- name: Check the network and the backup directory
  ansible.builtin.import_tasks: check-access.yml

- name: Check the first cluster
  ansible.builtin.import_tasks: check-first-cluster.yml
  when: matriarch_needs_admission

- name: Check the package, the options and the certificates
  block:
    - name: Make a temporary directory
      ansible.builtin.tempfile:
        state: directory
        # /tmp may forbid programs.
        path: /var/cache
        prefix: matriarch-check.
      register: matriarch_trial
      changed_when: false

    - name: Check the repository's signature
      ansible.builtin.script: >-
        check-repository.sh {{ matriarch_trial.path | quote }} {{ matriarch_repository | quote }}
        {{ lookup('ansible.builtin.file', matriarch_key_file) | b64encode }}
      when: matriarch_repository is defined
      changed_when: false

    - name: Try the package file
      when: matriarch_needs_package_file
      block:
        - name: Copy the package for the check
          ansible.builtin.copy:
            src: "{{ matriarch_package_files[0] }}"
            dest: "{{ matriarch_trial.path }}/matriarch.deb"
            mode: "0644"
          changed_when: false
          diff: false

        - name: Check that the package runs
          ansible.builtin.script: check-package.sh {{ matriarch_trial.path | quote }} {{ matriarch_package_files[0] | quote }}
          changed_when: false

    - name: Try the new servers with that package
      when: matriarch_new | length > 0 and inventory_hostname == matriarch_new[0].name and not matriarch_standby_of
      block:
        - name: Copy the CA for the check
          ansible.builtin.import_tasks: copy-ca.yml

        - name: Check the options and the certificates
          ansible.builtin.command:
            argv: "{{ [matriarch_root ~ '/usr/bin/matriarch'] + matriarch_init_arguments + ['--check'] }}"
          vars:
            matriarch_root: "{{ matriarch_trial.path ~ '/package' if matriarch_repository is defined or matriarch_needs_package_file else '' }}"
          changed_when: false
  always:
    - name: Delete the temporary files
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop: "{{ [matriarch_scratch] + ([matriarch_trial.path] if matriarch_trial.path is defined else []) }}"
      changed_when: false
