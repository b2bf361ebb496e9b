---
- name: Find the cluster's backups
  ansible.builtin.script: find-backups.sh
  register: matriarch_present_backups
  changed_when: false

- name: List them
  ansible.builtin.command: matriarchctl backups --format json
  register: matriarch_backup_list
  when: matriarch_backup_place == matriarch_backup_dir
  changed_when: false
  until: matriarch_backup_list.rc == 0 and (matriarch_backup_list.stdout | from_json).asked_at is not none
  retries: 24
  delay: 5

# The same command finishes a set-up that was interrupted. Backups that are in another place stay there.
- name: Set up the backups, take the first and test it
  ansible.builtin.command:
    argv: [matriarchctl, backups, --setup, "{{ matriarch_backup_dir }}", --force]
  when: >-
    matriarch_backup_place == 'none' or (matriarch_backup_place == matriarch_backup_dir
    and (matriarch_backup_list.stdout | from_json).backups | selectattr('test', 'mapping') | selectattr('test.problem', 'none') | list | length == 0)
  changed_when: true
