import { sleep, until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import { type DebianHost, debian, Hosts } from '../hosts.ts'

const { MATRIARCH_DEBIAN: archive = '', MATRIARCH_DEB: deb = '' } = process.env

export const QUICK_START = 'docs/quick-start.md'
export const HEAL_MS = 240_000
const PAUSE_MS = 700
/** This bypasses Debian's wrapper, which costs more CPU than a query. */
export const PLAIN_PSQL = '/usr/lib/postgresql/15/bin/psql'

/** Waits for a probe that starts programs. It pauses between the probes, which would otherwise take a third of a CPU from the cluster. */
export function patiently<T>(
  what: string,
  probe: () => Promise<T | null | undefined | false>,
  limitMs = HEAL_MS,
): Promise<T> {
  let probes = 0
  return until(what, limitMs, async () => {
    if (probes++ > 0) await sleep(PAUSE_MS)
    return probe()
  })
}

/**
 * Hosts as step 2 of the quick start leaves them. The package is installed once, in the file system that they share.
 * @param more a script that changes that file system, whose path is `$1`
 * @returns the reason as a string if there are none
 */
export async function hostsWithPackage(
  addresses: Readonly<Record<string, string>>,
  more = 'true',
): Promise<Hosts | string> {
  if (archive === '') return './check --only installation makes the packages'
  const kind = debian(archive)
  const install = `chroot "$1" sh -c 'dpkg -i new.deb && rm new.deb && systemctl disable postgresql' 2>&1`
  const prepare = [kind.prepare, `cp '${deb}' "$1"/new.deb`, install, more].join(' && ')
  return Hosts.boot({ ...kind, prepare }, addresses)
}

export async function copy(from: DebianHost, to: DebianHost, path: string): Promise<void> {
  if (from !== to) await to.do('base64 -d | tar -x', await from.do(`tar -c ${path} | base64`))
}

/** Installs a directory that `matriarch init` or `matriarchctl member` has written, and starts the service. */
export async function start(from: DebianHost, host: DebianHost, directory: string): Promise<void> {
  await copy(from, host, directory)
  const install = stepOf('docs/operations.md', '## Add a host').find((block) => block.startsWith('install')) ?? ''
  const [put, enable] = install.replace('db4/', `${directory}/`).split('\n')
  await host.do(`${put} && ${stepOf(QUICK_START, '4. Check')[0]?.trim()} && ${enable}`)
}

/** Waits until `matriarchctl list` shows a leader, and all other members as streaming quorum standbys. @returns the leader's name */
export function settled(at: DebianHost, members: number): Promise<string> {
  return patiently(`one leads and ${members - 1} vote`, async () => {
    const { output } = await at.tryTo('matriarchctl list')
    const isComplete = output.match(/Quorum Standby +\| streaming/g)?.length === members - 1
    return isComplete && /\| (\w+) .*Leader +\| running/.exec(output)?.[1]
  })
}

/** Runs a `matriarchctl member` command. It is retried until the Raft group has noticed a stopped agent, which takes some seconds. */
export async function changeMembers(at: DebianHost, command: string): Promise<void> {
  await patiently(command, async () => {
    const { status, output } = await at.tryTo(`${command.trim()} --force`)
    if (status !== 0 && !/runs, and would join again/.test(output)) throw new Error(output)
    return status === 0
  })
}
