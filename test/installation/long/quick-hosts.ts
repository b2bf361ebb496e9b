import { readFileSync } from 'node:fs'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import { type DebianHost, debian, Hosts } from '../hosts.ts'

const { MATRIARCH_DEBIAN: archive = '', MATRIARCH_DEB: deb = '' } = process.env

export const QUICK_START = 'docs/quick-start.md'
export const HEAL_MS = 240_000

/** Hosts with the package, as step 2 of the quick start leaves them. @returns the reason as a string if there are none */
export async function hostsWithPackage(addresses: Readonly<Record<string, string>>): Promise<Hosts | string> {
  if (archive === '') return './check --only installation makes the packages'
  const hosts = await Hosts.boot(debian(archive), addresses)
  if (typeof hosts === 'string') return hosts
  for (const one of hosts.all) {
    await one.do('cat > matriarch_0_amd64.deb', readFileSync(deb))
    for (const script of stepOf(QUICK_START, '2. Install')) await one.do(script)
  }
  return hosts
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
  return until(`one leads and ${members - 1} vote`, HEAL_MS, async () => {
    const { output } = await at.tryTo('matriarchctl list')
    const isComplete = output.match(/Quorum Standby +\| streaming/g)?.length === members - 1
    return isComplete && /\| (\w+) .*Leader +\| running/.exec(output)?.[1]
  })
}

/** Runs a `matriarchctl member` command. It is retried until the Raft group has noticed a stopped agent, which takes some seconds. */
export async function changeMembers(at: DebianHost, command: string): Promise<void> {
  await until(command, HEAL_MS, async () => {
    const { status, output } = await at.tryTo(`${command.trim()} --force`)
    if (status !== 0 && !/runs, and would join again/.test(output)) throw new Error(output)
    return status === 0
  })
}
