// What a failover may need, and how a host loses it.
import { mkdirSync, readlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type End, repeat } from '../../test/chaos/gray-faults.ts'
import { processesOn } from '../../test/harness/host-processes.ts'
import { type ConfigDocument, type Member, REPLICATION, SUPERUSER } from '../../test/harness/member.ts'
import { asUser, serverUser } from '../../test/harness/server-user.ts'
import { command } from '../../test/harness/shell.ts'
import { Session } from '../../test/harness/sql.ts'
import { type Scene, type Setup, slowly } from './scene.ts'

export interface Need extends Setup {
  /** Runs once on the healthy cluster. */
  readonly prepare?: (scene: Scene) => Promise<void>
  /** Takes the need away from one member. It returns an end only if the fault would hinder the count of the rows, or outlive the cluster. */
  readonly take: (member: Member, scene: Scene) => Promise<End | undefined>
  /** No member can lose it alone. */
  readonly isShared?: boolean
  /** An agent could take the new primary for stalled, so that is watched for longer. */
  readonly hindersLogins?: boolean
}

const ARCHIVE = 'while test -e ../../archive-hangs; do sleep 1; done'

export const NEEDS: Readonly<Record<string, Need>> = {
  logins: { take: expirePasswords, isShared: true, hindersLogins: true },
  wal_senders: { take: takeWalSenders },
  member_names: { prepare: useHostNames, take: silenceNameServer },
  client_names: { parameters: { log_hostname: 'on' }, take: silenceNameServer, hindersLogins: true },
  temporary_space: { configure: useOwnTemporaryDirectory, take: fillTemporaryDirectory },
  processes: { take: forbidProcesses, hindersLogins: true },
  archive: {
    parameters: { archive_mode: 'on', archive_command: ARCHIVE },
    configure: (member) => set(member, 'postgresql', { recovery_conf: { restore_command: `${ARCHIVE}; false` } }),
    take: async (member) => void put(member, 'archive-hangs', ''),
  },
}

/** Streaming and the agents' open sessions go on. The primary is the first member, and the others replay its change. */
async function expirePasswords(member: Member, { primary }: Scene): Promise<undefined> {
  const roles = [SUPERUSER.user, REPLICATION.username]
  if (member === primary) await member.sql(roles.map((role) => `ALTER ROLE ${role} VALID UNTIL 'yesterday'`).join(';'))
  await slowly(`${member.name} refuses the password`, () => failsWith(/password/, member.sql('SELECT')))
}

/** Also takes each WAL sender that becomes free. */
async function takeWalSenders({ name, server }: Member): Promise<End> {
  const login = { ...server, user: REPLICATION.username, password: REPLICATION.password, isReplication: true }
  const fill = async (): Promise<never> => {
    for (;;) await Session.open(login, 3000)
  }
  await slowly(`${name} has no free WAL sender`, () => failsWith(/max_wal_senders/, fill()))
  return repeat(1000, () => fill().catch(() => {}))
}

/** The members publish host names. A hosts file stands in for the name server while that works. The DCS keeps its IP address. */
async function useHostNames({ world: { cluster }, standby, other }: Scene): Promise<void> {
  const hosts = cluster.members.map(({ name, server }) => `${server.host} ${name}.test\n`).join('')
  for (const member of cluster.members) await replaceEtcFile(member, 'hosts', hosts)
  for (const member of cluster.members) {
    set(member, 'restapi', { connect_address: `${member.name}.test:${member.apiPort}` })
    set(member, 'postgresql', { connect_address: `${member.name}.test:${member.pgPort}` })
    member.writeConfig()
    member.signalAgent('SIGHUP')
  }
  const streams = "SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND sender_host LIKE '%.test'"
  for (const member of [standby, other])
    await slowly(`${member.name} streams from a host name`, async () => (await member.sql(streams)).length > 0)
  await slowly('all names are published', async () =>
    (await cluster.rows()).every(({ host }) => host?.endsWith('.test')),
  )
}

/** Each lookup fails after 10 s, except that of the application's address. No query leaves the member's namespace. */
async function silenceNameServer(member: Member, { world }: Scene): Promise<undefined> {
  const drop = 'table inet names { chain arriving { type filter hook input priority 0; udp dport 53 drop; }; }'
  await onHost(member, 'nft', drop)
  await replaceEtcFile(member, 'resolv.conf', 'nameserver 127.0.0.1\n')
  await replaceEtcFile(member, 'hosts', `127.0.0.1 localhost\n${world.network.address} application\n`)
  await onHost(member, 'sh', '-c', 'timeout 0.5 getent hosts n1.test; test $? = 124')
}

function useOwnTemporaryDirectory(member: Member): void {
  asUser(serverUser(), () => mkdirSync(join(member.folder, 'tmp')))
  member.addEnvironment({ TMPDIR: join(member.folder, 'tmp') })
}

/** The root directory of this file system takes its only inode. */
async function fillTemporaryDirectory(member: Member): Promise<undefined> {
  await onHost(member, 'mount', '-n', '-t', 'tmpfs', '-o', 'nr_inodes=1', 'full', join(member.folder, 'tmp'))
}

/** Neither the agent nor PostgreSQL can start a process or a thread, as at systemd's `TasksMax`. */
async function forbidProcesses(member: Member, { world }: Scene): Promise<End> {
  const user = serverUser()
  const prlimit = ['setpriv', `--reuid=${user?.uid}`, `--regid=${user?.gid}`, '--clear-groups', 'prlimit']
  const usual = (await command([...prlimit, '--nproc', '--output=SOFT', '--noheadings'])).trim()
  const limit = async (count: string): Promise<void> => {
    // A process may have ended since it was listed.
    for (const pid of processesOn(world.namespaceOf(member.name)))
      await command([...prlimit, `--pid=${pid}`, `--nproc=${count}:`]).catch(() => {})
  }
  await limit('1')
  await slowly(`${member.name} cannot fork`, () => failsWith(/fork|terminated|ECONNRESET/, member.sql('SELECT')))
  return () => limit(usual)
}

function failsWith(text: RegExp, attempt: Promise<unknown>): Promise<boolean> {
  return attempt.then(
    () => false,
    (error: unknown) => text.test(String(error)),
  )
}

function set({ config }: Member, section: string, values: ConfigDocument): void {
  Object.assign(config[section] as ConfigDocument, values)
}

function put({ folder }: Member, name: string, text: string): string {
  asUser(serverUser(), () => writeFileSync(join(folder, name), text))
  return join(folder, name)
}

function replaceEtcFile(member: Member, name: string, text: string): Promise<string> {
  return onHost(member, 'mount', '-n', '--bind', put(member, name, text), `/etc/${name}`)
}

/** Runs a command in the member's network and mount namespaces. */
function onHost({ name, agentPid }: Member, ...argv: readonly string[]): Promise<string> {
  if (readlinkSync(`/proc/${agentPid}/ns/mnt`) === readlinkSync('/proc/self/ns/mnt'))
    throw new Error(`${name} has no mount namespace of its own`)
  return command(['nsenter', `--target=${agentPid}`, '--mount', '--net', ...argv])
}
