#!/usr/bin/env bash
# `npm run bench -- NAME` and `npm run lab -- NAME`: builds one benchmark or lab, and becomes it, so that it gets the signals.
set -euo pipefail
cd "$(dirname "$0")/.."

# The command, the name, the program below .build/, and what it is for.
readonly OFFERS='bench failover tools/bench.cjs what each fault costs, beside Patroni, and the agent at rest (root, or --dcs)
bench gray-failures tools/gray-failures.cjs hung disks, frozen processes and blocked ports (root)
bench harm tools/harm.cjs what load and trouble of the agents cost a healthy database (root, cgroup v1)
bench distance tools/distance.cjs the forecast and the alarms of status between distant hosts (root)
bench commit-price tools/commit-price.cjs latency and throughput of the default replication (root)
bench warm-standbys tools/warm-standbys.cjs throughput after a change of primary (root)
bench switchovers tools/switchovers.cjs errors that clients of PgBouncer see
bench site-swaps tools/site-swaps.cjs swaps with a standby cluster
bench upgrades tools/upgrades.cjs major upgrades under load
bench large all/bench/large/main.js copies, backups, restores and upgrades at two sizes, beside Patroni and the tools by hand (root)
bench operator-campaign tools/operator-campaign.cjs rolling updates, kills and 1,000 clusters
bench node-faults all/bench/nodes/main.js seconds without writes when Kubernetes nodes fail (root, cgroup v1)
lab sim-raft tools/sim-raft.mjs deterministic simulation of Raft
lab sim-upgrade tools/sim-upgrade.mjs deterministic simulation of major upgrades
lab fuzz all/test/fuzz/main.js damaged input for the parsers that are our own
lab chaos tools/chaos.cjs fault injection into a real cluster (root)
lab siege tools/siege.cjs a cluster under attack by a local user and a client without a password (root)
lab kubernetes tools/kubernetes.cjs a local Kubernetes for kubectl, without containers (root)
lab nodes all/test/nodes/main.js four real kubelets with the operator (root, cgroup v1)'

readonly kind=$1
shift

list() {
  echo "usage: npm run $kind -- NAME [OPTION]..."
  echo
  while read -r command name _ purpose; do
    if [[ $command == "$kind" ]]; then printf '  %-19s%s\n' "$name" "$purpose"; fi
  done <<<"$OFFERS"
}

case "$kind ${1:---help}" in
  *' --help' | *' -h') list && exit ;;
  # Options without a name are those of the failover benchmark.
  'bench -'*) set -- failover "$@" ;;
esac

program=
while read -r command name file _; do
  if [[ $command == "$kind" && $name == "$1" ]]; then program=.build/$file; fi
done <<<"$OFFERS"
if [[ -z $program ]]; then
  echo "$kind: the name is \"$1\", expected one of those below" >&2
  list >&2
  exit 2
fi

node scripts/build.mjs
if [[ $program == .build/all/* ]]; then node_modules/.bin/tsc -p . --noCheck; fi
exec node "$program" "${@:2}"
