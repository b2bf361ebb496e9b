---
- name: Use the repository
  when: matriarch_repository is defined
  block:
    - name: Install the repository's key
      ansible.builtin.copy:
        src: "{{ matriarch_key_file }}"
        dest: /usr/share/keyrings/matriarch.asc
        mode: "0644"

    - name: Add the repository
      ansible.builtin.copy:
        content: |
          Types: deb
          URIs: {{ matriarch_repository }}/apt
          Suites: stable
          Components: main
          Signed-By: /usr/share/keyrings/matriarch.asc
        dest: /etc/apt/sources.list.d/matriarch.sources
        mode: "0644"

- name: Create the user postgres with the ID that shares the backup directory
  when: matriarch_has_backups and matriarch_facts.postgres_uids | length == 0
  block:
    - name: Create the group
      ansible.builtin.group:
        name: postgres
        gid: "{{ omit if matriarch_uid in matriarch_facts.gids else matriarch_uid }}"
        system: true

    - name: Create the user as Debian's package would
      ansible.builtin.user:
        name: postgres
        uid: "{{ matriarch_uid }}"
        group: postgres
        comment: PostgreSQL administrator
        home: /var/lib/postgresql
        create_home: false
        shell: /bin/bash
        system: true

- name: Keep Debian from creating a database of its own
  ansible.builtin.lineinfile:
    path: /etc/postgresql-common/createcluster.d/matriarch.conf
    line: create_main_cluster = false
    create: true
    mode: "0644"
  when: matriarch_is_server

# A member keeps the PostgreSQL that it has, also after a major upgrade.
- name: Install what is missing, and upgrade nothing
  ansible.builtin.apt:
    name: "{{ matriarch_wanted }}"
    install_recommends: false
    update_cache: true
  vars:
    matriarch_wanted: >-
      {{ (['matriarch'] if matriarch_repository is defined else []) + (['pgbouncer'] if matriarch_is_router else [])
         + (['postgresql-client'] if matriarch_is_router and not matriarch_is_server else [])
         + ([matriarch_postgresql_package] if matriarch_is_server and matriarch_host.state != 'member' else [])
         + (['pgbackrest'] if matriarch_has_backups or (matriarch_is_server and matriarch_host.state != 'member') else []) }}
  when: matriarch_wanted | length > 0

- name: Install the package file
  when: matriarch_needs_package_file
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ matriarch_package_files[0] }}"
        dest: /var/cache/matriarch.deb
        mode: "0644"
      diff: false

    # The module apt would need xz-utils for a file.
    - name: Install the package
      ansible.builtin.command:  # noqa: command-instead-of-module
        cmd: apt-get install -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=60 /var/cache/matriarch.deb
      environment:
        DEBIAN_FRONTEND: noninteractive
      changed_when: true
  always:
    - name: Delete the copy
      ansible.builtin.file:
        path: /var/cache/matriarch.deb
        state: absent

- name: Give the empty backup directory to postgres
  ansible.builtin.file:
    path: "{{ matriarch_backup_dir }}"
    owner: postgres
    group: postgres
    mode: u+rwx
  when: matriarch_has_backups and 'unowned' in matriarch_marked.stdout_lines
