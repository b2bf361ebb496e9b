#!/bin/sh
# check-server.sh CLUSTER UNIT: prints `member` or `new`, and fails for a host that is in use otherwise.
# It changes nothing, but stops UNIT, in which an interrupted run may have left the listener of check-ports.py.
set -eu
file=/etc/matriarch/patroni.yml
refuse() { echo "Nothing was changed: $*"; exit 1; }

if [ -e "$file" ]; then
  scope=$(sed -n 's/^scope: *//p' "$file" | tr -d "\"'")
  [ "$scope" = "$1" ] || refuse "$file belongs to the cluster '$scope'."
  echo member
  exit
fi
for found in /var/lib/postgresql/*/PG_VERSION /var/lib/postgresql/*/*/PG_VERSION /etc/postgresql/*/*/postgresql.conf; do
  [ ! -e "$found" ] ||
    refuse "this host has a database: ${found%/*}. To keep it, see docs/installation.md#adopt-a-running-postgresql. pg_dropcluster deletes one that you do not need."
done
systemctl stop "$2" 2> /dev/null || true
listeners=$(ss -Hltnp 'sport = :5432 or sport = :8008 or sport = :2380')
[ -z "$listeners" ] || refuse "a database or another program has a port of the cluster. Stop it, or choose another host: $listeners"
echo new
