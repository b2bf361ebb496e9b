# shellcheck shell=bash
# Sourced by ./check and ./demo: gets a fresh Debian or Ubuntu with git and Node.js to the point where Node can take over.
# Everything that is already there is left as it is.

say() { printf '%s\n' "$*" >&2; }
die() { say "$0: $*"; exit 1; }

need_node() {
  command -v node >/dev/null && command -v npm >/dev/null ||
    die "Node.js with npm is missing: install version 20, 22, 24 or later (https://nodejs.org, or: apt-get install nodejs npm)"
  node -e '
    const [major, minor] = process.versions.node.split(".").map(Number)
    process.exit((major === 20 && minor >= 19) || (major === 22 && minor >= 12) || major >= 24 ? 0 : 1)' ||
    die "Node.js $(node --version) is not supported: install version 20.19, 22.12, 24 or later"
}

# npm ci begins by deleting node_modules, so it runs only if the installed packages differ from the lock file.
need_packages() {
  if ! node scripts/installed.mjs; then
    say "Installing the npm packages of package-lock.json ..."
    npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >&2 || die "npm ci failed"
  fi
}

# build FILE...: builds those programs if a source is newer than one of them. Git gives the files that it checks out the current time.
build() {
  local log file
  for file in "$@"; do
    [ -e "$file" ] && [ -z "$(find src test/harness scripts/build.mjs package-lock.json -newer "$file" -print -quit)" ] && continue
    log=$(node scripts/build.mjs "$@" 2>&1) || { say "$log"; die "the build failed"; }
    return 0
  done
}

# The newest PostgreSQL on this machine: PGBIN, the PATH, or where Debian puts it.
find_postgres() {
  local candidate
  for candidate in "${PGBIN:-}" "$(dirname "$(command -v initdb 2>/dev/null || echo /nowhere/x)")" \
    $(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | sort -t/ -k5 -rn) $(ls -d /usr/pgsql-*/bin 2>/dev/null | sort -rV); do
    if [ -x "$candidate/initdb" ] && [ -x "$candidate/postgres" ] && [ -x "$candidate/pg_rewind" ]; then
      echo "$candidate"
      return 0
    fi
  done
  return 1
}

find_etcd() { command -v etcd 2>/dev/null; }

# need_servers [etcd]: sets and exports PGBIN, and ETCD if asked. Installs the distribution's packages where that is allowed.
need_servers() {
  local wanted=()
  find_postgres >/dev/null || wanted+=(postgresql)
  [ "${1:-}" != etcd ] || find_etcd >/dev/null || wanted+=(etcd-server)
  if [ ${#wanted[@]} -gt 0 ]; then
    install_packages "${wanted[@]}"
  fi
  PGBIN=$(find_postgres) || die "PostgreSQL's server programs are missing (initdb, postgres, pg_rewind); on Debian and Ubuntu: sudo apt-get install postgresql. Elsewhere set PGBIN to their folder"
  export PGBIN
  [ "${1:-}" = etcd ] || return 0
  ETCD=$(find_etcd) || die "etcd is missing; on Debian and Ubuntu: sudo apt-get install etcd-server"
  export ETCD
}

# Each package would start a server and create its own database cluster, which the user of a demo or a test has not asked for.
# Debian has no option to prevent that, only these two files, so they must not outlive the installation.
POLICY=/usr/sbin/policy-rc.d
NO_CLUSTER=/etc/postgresql-common/createcluster.d/matriarch.conf
OURS='written by Matriarch for one installation'

# Used as a prefix of commands; empty for root.
as_root=()
# ./check sets it to false, unless it was started with --provision.
may_sudo=true

forbid_services() {
  # An installation that was killed before it could tidy up may have left these files.
  allow_services
  "${as_root[@]}" mkdir -p "$(dirname "$NO_CLUSTER")"
  printf '# %s\ncreate_main_cluster = false\n' "$OURS" | "${as_root[@]}" tee "$NO_CLUSTER" >/dev/null
  [ ! -e "$POLICY" ] || return 0
  # Should it be left behind all the same, it forbids nothing once this process has ended.
  printf '#!/bin/sh\n# %s\n[ ! -d /proc/%s ] || exit 101\n' "$OURS" $$ | "${as_root[@]}" tee "$POLICY" >/dev/null
  "${as_root[@]}" chmod +x "$POLICY"
}

# Removes what forbid_services has written, and never a file of the administrator.
allow_services() {
  local file
  for file in "$POLICY" "$NO_CLUSTER"; do
    if grep -qs "$OURS" "$file"; then "${as_root[@]}" rm -f "$file"; fi
  done
}

install_packages() {
  command -v apt-get >/dev/null || die "missing: $* (no apt-get here to install them with)"
  [ -z "${MATRIARCH_NO_INSTALL:-}" ] || die "missing: $*, and MATRIARCH_NO_INSTALL is set"
  if [ "$(id -u)" != 0 ]; then
    # sudo may ask for a password where somebody is there to type it.
    if $may_sudo && command -v sudo >/dev/null && { sudo -n true 2>/dev/null || { [ -t 0 ] && say "Missing: $*. sudo installs them:" && sudo -v; }; }; then
      as_root=(sudo)
    else
      die "missing: $*. Install with: sudo apt-get install $*"
    fi
  fi
  say "Installing the distribution's packages: $* ..."
  local log status=0
  trap allow_services EXIT
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
  forbid_services
  log=$(
    { "${as_root[@]}" apt-get update &&
      "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$@"; } 2>&1
  ) || status=$?
  allow_services
  trap - EXIT HUP INT TERM
  if [ $status -ne 0 ]; then
    say "$(printf '%s\n' "$log" | tail -n 15)"
    die "installing $* failed (see above); install them yourself and run $0 again"
  fi
}

# What some tests need beside the servers.
missing_test_tools() {
  command -v etcdctl >/dev/null || echo etcd-client
  command -v ip >/dev/null || echo iproute2
  command -v nft >/dev/null || echo nftables
  command -v haproxy >/dev/null || echo haproxy
  command -v chromium >/dev/null || echo chromium
  command -v pgbouncer >/dev/null || echo pgbouncer
  command -v pidstat >/dev/null || echo sysstat
  command -v pgbackrest >/dev/null || echo pgbackrest
  command -v rpmbuild >/dev/null || echo rpm
  command -v gpg >/dev/null && command -v gpg-agent >/dev/null || echo gnupg
  command -v dpkg-scanpackages >/dev/null || echo dpkg-dev
  # The committed lease guards are rebuilt and compared.
  command -v x86_64-linux-gnu-gcc >/dev/null || { [ "$(uname -m)" = x86_64 ] && echo gcc || echo gcc-x86-64-linux-gnu; }
  command -v aarch64-linux-gnu-gcc >/dev/null || { [ "$(uname -m)" = aarch64 ] && echo gcc || echo gcc-aarch64-linux-gnu; }
  command -v spin >/dev/null || echo spin
  command -v cpio >/dev/null || echo cpio
  command -v strace >/dev/null || echo strace
  command -v curl >/dev/null || echo curl
  command -v ssh >/dev/null || echo openssh-client
  command -v zsh >/dev/null || echo zsh
  command -v fish >/dev/null || echo fish
  python3 -c 'import yaml' 2>/dev/null || echo python3-yaml
  python3 -c 'import ensurepip' 2>/dev/null || echo python3-venv
  ls /usr/lib/*/faketime/libfaketime.so.1 >/dev/null 2>&1 || echo libfaketime
  command -v java >/dev/null || echo default-jre-headless
  command -v shellcheck >/dev/null || echo shellcheck
  command -v openssl >/dev/null || echo openssl
  command -v systemd-analyze >/dev/null || echo systemd
  command -v mkfs.ext4 >/dev/null || echo e2fsprogs
  command -v mkfs.xfs >/dev/null || echo xfsprogs
  [ -e /usr/include/stdio.h ] || echo libc6-dev
}

need_test_tools() {
  local wanted
  mapfile -t wanted < <(PATH=$PATH:/usr/sbin:/sbin missing_test_tools)
  [ ${#wanted[@]} = 0 ] || install_packages "${wanted[@]}"
}

# PostgreSQL refuses to run as root: root's servers run as the user `postgres`, or as one made for the purpose.
need_server_user() {
  [ "$(id -u)" = 0 ] || return 0
  MATRIARCH_SERVER_USER=${MATRIARCH_SERVER_USER:-postgres}
  if ! id "$MATRIARCH_SERVER_USER" >/dev/null 2>&1; then
    MATRIARCH_SERVER_USER=matriarch-test
    id "$MATRIARCH_SERVER_USER" >/dev/null 2>&1 ||
      useradd --system --user-group --no-create-home --shell /usr/sbin/nologin "$MATRIARCH_SERVER_USER" ||
      die "PostgreSQL does not run as root, and the user $MATRIARCH_SERVER_USER could not be created"
  fi
  export MATRIARCH_SERVER_USER
}
