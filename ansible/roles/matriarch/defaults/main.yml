---
# Required: matriarch_cluster, and matriarch_replication or matriarch_standby_of.
# Relative paths begin at the inventory's directory. docs/ansible.md describes each variable.
matriarch_address: "{{ ansible_host }}"
matriarch_files: "{{ matriarch_cluster }}"
matriarch_package: "{{ role_path | dirname | dirname | dirname }}/dist/packages/matriarch_*_{{ matriarch_facts.architecture }}.deb"
matriarch_backups: ""
matriarch_ca: ""
matriarch_standby_of: ""
matriarch_init_options: []
matriarch_postgresql_package: "postgresql{{ '-' ~ matriarch_first_major.stdout if matriarch_first_major.stdout is defined else '' }}"
matriarch_application: ""
matriarch_wait_minutes: 10
