import { execFileSync } from 'node:child_process'
import { debian, unpack } from '../../../scripts/provision/apt.ts'
import { cached } from '../../../scripts/provision/cache.ts'
import { patroniFolder } from '../../harness/patroni.ts'
import type { Hosts } from '../hosts.ts'

export const START_PATRONI =
  'systemd-run -u patroni --uid postgres -p KillMode=process -E PYTHONPATH=/opt python3 -m patroni /etc/patroni.yml'

/** Installs etcd, and Patroni with Python and its modules, because Debian 12's own Patroni is too old. */
export async function installPatroni(hosts: Hosts): Promise<void> {
  const libraries = ['click', 'dateutil', 'dnspython', 'etcd', 'prettytable', 'psutil', 'psycopg2', 'urllib3', 'yaml']
  const packages = ['etcd-server', ...libraries.map((name) => `python3-${name}`)]
  const root = cached('patroni-hosts', (making) =>
    unpack(debian('bookworm'), packages, making, /^(lib)?python3|^libyaml|^libexpat/),
  )
  const script =
    'tar -c -C "$0" usr -C "$1"/lib/python3*/site-packages --transform "s,^patroni\\|^ydiff,opt/&," patroni ydiff.py'
  const archive = execFileSync('sh', ['-c', script, root, patroniFolder() ?? ''], { maxBuffer: 2 ** 30 })
  for (const host of hosts.all) await host.do('tar -x -C / --skip-old-files', archive)
}

export function startEtcd(address: string): string {
  const url = `http://${address}:2379`
  return `systemd-run -u etcd etcd --data-dir /var/lib/etcd --unsafe-no-fsync --listen-client-urls ${url} --advertise-client-urls ${url}`
}
