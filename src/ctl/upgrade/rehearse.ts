/*
 * Rehearses a major upgrade on a throwaway copy of the cluster, which shows whether the upgrade works and how long each step takes. The helpers that
 * find the two PostgreSQL installations and the source of the copy are exported for the real upgrade.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { lockOwner } from '../../cluster/keys/view.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { bytesText } from '../../cluster/text/quantities.ts'
import { missingAmcheck, runAmcheck } from '../../pg-tools/amcheck.ts'
import { makeFolder, whyNotEnoughSpace } from '../../pg-tools/copy.ts'
import { findInstallation, type Installation } from '../../upgrade/check/target.ts'
import { isEmptyOrMissing } from '../../upgrade/copy/base-copy.ts'
import { logFolderOf } from '../../upgrade/copy/logs.ts'
import { makeNewData, type NewDataRequest } from '../../upgrade/copy/new-data.ts'
import type { Login } from '../../upgrade/login.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError, messageOf } from '../errors.ts'
import type { LocalMember, Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress.ts'
import type { UpgradeCheckResult } from './check.ts'
import type { LeaderServer } from './leader-server.ts'

export interface Installations {
  readonly old: Installation
  readonly target: Installation
}

/**
 * Finds the programs of the old and the new version. The old ones are looked for in the member's `bin_dir` first.
 * @param version the server's `server_version_num`
 * @throws {CtlError} if one of the two versions is not installed on this host
 */
export async function bothInstallations(
  { signal }: Session,
  version: number,
  given: { readonly to: number; readonly binDir: string | null },
  memberBinDir: string | null,
): Promise<Installations> {
  const major = Math.floor(version / 10_000)
  const memberInstallation = memberBinDir === null ? null : await findInstallation(major, memberBinDir, signal)
  const old =
    memberInstallation !== null && 'binDir' in memberInstallation
      ? memberInstallation
      : await findInstallation(major, null, signal)
  const target = await findInstallation(given.to, given.binDir, signal)
  if ('binDir' in old && 'binDir' in target) return { old, target }
  const missing = 'binDir' in old ? given.to : major
  throw new CtlError(`PostgreSQL ${missing} is not installed on this host: both versions are needed for the copy`)
}

/** Prefers a replica as the source of the copy, because it has less load than the leader. @throws {CtlError} */
export function copySource({ config }: Session, { view }: Group): Login {
  const leader = lockOwner(view)
  const running = view.members.filter(({ data }) => data.state === 'running')
  const member = running.find(({ name }) => name !== leader) ?? running[0]
  const { host, port } = member ? memberAddress(member) : { host: null, port: null }
  if (host === null || port === null) throw new CtlError('No member of the cluster says where its server is')
  return { host, port: String(port), ...replicationUser(config.member) }
}

/** The login for the copy: the member's replication user, or its superuser if the configuration has none. */
export function replicationUser(member: LocalMember | null): Pick<Login, 'user' | 'password' | 'security'> {
  if (member?.replication) return { security: {}, ...member.replication }
  return { user: member?.superuser ?? 'postgres', password: member?.password ?? null, security: member?.security ?? {} }
}

interface Rehearsal {
  readonly group: Group
  readonly checked: UpgradeCheckResult
  readonly into: string
  readonly to: number
  readonly binDir: string | null
}

/** Upgrades a full copy in a spare folder and throws it away. A failure here does not affect the cluster. */
export async function rehearse(session: Session, server: LeaderServer, rehearsal: Rehearsal): Promise<void> {
  const { group, checked, into } = rehearsal
  const { terminal, clock, signal } = session
  if (process.geteuid?.() === 0) throw new CtlError('Run this as the user of the server (sudo -u postgres ...)')
  if (!(await isEmptyOrMissing(into)))
    throw new CtlError(`${into} is not empty: name a directory that is empty or does not exist`)
  const bytes = checked.source.databases.reduce((sum, database) => sum + database.bytes, 0)
  const obstacle = await whyNotEnoughSpace({ bytes }, into)
  if (obstacle !== null) throw new CtlError(obstacle)
  const memberBinDir = session.config.member?.binDir ?? null
  const { old, target } = await bothInstallations(session, checked.source.version, rehearsal, memberBinDir)
  await makeFolder(into).catch((error: unknown) => {
    throw new CtlError(`--into needs a directory that this user can create: ${messageOf(error)}`)
  })
  const from = copySource(session, group)
  terminal.write(
    `Rehearsing with a copy of ${bytesText(bytes)} from ${from.host}:${from.port} in ${into}. Clients go on\n`,
  )
  try {
    const display = new ProgressDisplay(session)
    const request: NewDataRequest = {
      from,
      old,
      target,
      user: server.login.user,
      dataDir: join(into, 'new'),
      workDir: join(into, 'old'),
      logDir: logFolderOf(into),
      position: null,
      reindexes: false,
      onStep: (step) => {
        display.clear()
        terminal.write(`  ${step} ...\n`)
      },
      onProgress: display.report,
      // The last step checks the upgraded copy for corruption, while its temporary server runs. It returns what is wrong, or `null`.
      finish: async (place, superuser) => {
        const missing = await missingAmcheck(target.binDir, target.major, signal)
        if (missing === null) return runAmcheck(place, superuser, target.major, signal)
        session.log.warning(`Not checked: ${missing}`)
        return null
      },
    }
    const made = await display.during(() => makeNewData(request, clock, signal))
    if (made.kind === 'failed') throw new CtlError(`The rehearsal has failed at ${made.step}: ${made.reason}`)
    for (const { name, tookMs } of made.steps)
      terminal.write(`  ${name.padEnd(12)}${(tookMs / 1000).toFixed(1).padStart(8)} s\n`)
    terminal.write(`Success: PostgreSQL ${target.release} runs with these data. The copy is thrown away\n`)
  } finally {
    await rm(into, { recursive: true, force: true })
  }
}
