---
- name: Check the version of Ansible
  ansible.builtin.fail:
    msg: "Nothing was changed: this is ansible-core {{ ansible_version.full }}, but the playbook needs 2.14 or later."
  when: ansible_version.full is version('2.14', '<')

# Later tasks add variables of their own, which a second play with this role must not take for the user's.
- name: Look for mistakes in the inventory
  ansible.builtin.set_fact:
    matriarch_mistakes: "{{ lookup('matriarch_mistakes') }}"
  when: matriarch_mistakes is not defined

- name: Check the inventory
  ansible.builtin.fail:
    msg: "Nothing was changed: {{ matriarch_errors | join(' ') }}"
  vars:
    matriarch_left_out: "{{ matriarch_server_names | difference(ansible_play_hosts) }}"
    matriarch_errors: >-
      {{ ansible_play_hosts | map('extract', hostvars, 'matriarch_mistakes') | flatten | unique | list
         + (['The playbook needs all servers, but this run leaves out ' ~ matriarch_left_out | join(', ') ~ '.'] if matriarch_left_out else []) }}
  when: inventory_hostname == ansible_play_hosts[0] and matriarch_errors | length > 0

- name: Reach each host (take one that is lost for good out of the inventory)
  ansible.builtin.setup:
    gather_subset: ["!all", network]

- name: Check the operating system
  ansible.builtin.fail:
    msg: >-
      Nothing was changed: {{ inventory_hostname }} runs {{ ansible_facts.distribution }}, but the playbook needs Debian or Ubuntu.
      For other systems, see docs/installation.md.
  when: ansible_facts.os_family != 'Debian'
