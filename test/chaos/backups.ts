// The backups of the quick start's cluster: their setup, and the proof after a run that they are whole.
import { readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { ctl } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import { freePorts } from '../harness/ports.ts'
import { postgresBin } from '../harness/programs.ts'
import { sleep, until } from '../harness/wait.ts'
import { folderIn } from '../support/own-host.ts'
import { type Archive, missingSegments, unreportedSegments } from './archive.ts'
import { lostWrites, type Violation } from './checker.ts'
import type { FinalState, History } from './history.ts'
import { asServerUser } from './host-faults.ts'
import { readFinalState } from './tables.ts'
import type { World } from './world.ts'

/** This allows for a backup of several gigabytes, or the replay of an hour's WAL. */
const COMMAND_MS = 1_800_000
/** The leader has to confirm a gap, and to take the backup that ends it. */
const SETTLE_MS = 300_000

/** The fields of `GET /backups` that are checked. */
interface BackupReport {
  readonly running: object | null
  readonly recovery_window: {
    readonly intervals: readonly { readonly is_open: boolean }[]
    readonly gaps: readonly { readonly missing: string }[]
  }
}

/** It is on no host's disk, so it survives all faults. */
const repositoryOf = ({ cluster }: World): string => folderIn(cluster, 'repository')

async function mustRun({ cluster }: World, ...words: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await ctl(cluster, words, { limitMs: COMMAND_MS })
  if (code !== 0) throw new Error(`matriarchctl ${words.join(' ')}: ${`${stdout}${stderr}`.trim().slice(-1500)}`)
}

/** Runs `backups --setup` to its end, with the switchover, the first backup and its restore test. Needs `hasVolumes`. */
export function setUpBackups(world: World): Promise<void> {
  return mustRun(world, 'backups', '--setup', repositoryOf(world), '--config-dir', world.stateDir, '--force')
}

/**
 * Checks the archive of a healthy cluster without clients, and restores the newest backup to its end.
 * @param final what the primary holds. A write that it lacks is judged by the checker
 */
export async function checkBackups(
  world: World,
  history: History,
  final: FinalState,
  say: (text: string) => void,
): Promise<readonly Violation[]> {
  try {
    const primary = await world.cluster.writable(SETTLE_MS)
    const missing = await checkArchive(world, primary)
    say(
      `archive: ${missing.length} segments are missing${missing.length > 0 ? `, all reported: ${missing.join()}` : ''}`,
    )
    const lost = lostWrites(history, final)
    const restored = await restore(world, primary)
    const absent = [...lostWrites(history, restored)].filter((write) => !lost.has(write))
    say(`restore: ${restored.rows.size} rows of ${final.rows.size}; it lacks ${absent.length} acknowledged writes`)
    const text = `the restore lacks ${absent.length} acknowledged writes, such as ${JSON.stringify(absent[0])}`
    return absent.length === 0 ? [] : [{ rule: 'backups', text }]
  } catch (error) {
    return [{ rule: 'backups', text: error instanceof Error ? error.message : String(error) }]
  }
}

/** @returns the missing segments @throws unless the leader reports them all, and has a backup that leads to the end of the archive */
async function checkArchive(world: World, primary: Member): Promise<readonly string[]> {
  // The restore point makes sure that the switch has a segment to finish.
  const [row] = await primary.sql("SELECT pg_create_restore_point('end'), pg_walfile_name(pg_switch_wal()) AS last")
  const last = String(row?.['last'])
  const [file] = await primary.sql('SELECT pg_read_file($1, 0, 1000000, true) AS text', [
    `pg_wal/${last.slice(0, 8)}.history`,
  ])
  return until('the archive is whole, or its gaps are reported and ended by a backup', SETTLE_MS, async () => {
    await sleep(1000)
    const paths = readdirSync(join(repositoryOf(world), 'archive'), { recursive: true, encoding: 'utf8' })
    const archive: Archive = { files: paths.map((path) => basename(path)), last, history: String(file?.['text']) }
    const report = (await primary.rest('GET', '/backups'))?.json as BackupReport
    const { gaps, intervals } = report.recovery_window
    const unreported = unreportedSegments(
      archive,
      gaps.map(({ missing }) => missing),
    )
    if (unreported.length > 0) throw new Error(`nothing reports that it lacks ${unreported.slice(0, 10).join(', ')}`)
    if (report.running !== null || !intervals.at(-1)?.is_open) throw new Error(JSON.stringify(report))
    return missingSegments(archive)
  })
}

async function restore(world: World, { server }: Member): Promise<FinalState> {
  const copy = join(folderIn(world.cluster, 'restored'), 'data')
  const [port = 0] = await freePorts(1)
  const pgCtl = (script: string): Promise<string> => asServerUser(script, [join(postgresBin(), 'pg_ctl'), copy])
  try {
    await mustRun(world, 'clone', '--repository', repositoryOf(world), '--into', copy, '--port', String(port))
    // The copy has no TLS, which the cluster's own rules demand.
    await pgCtl('echo "host all all 127.0.0.1/32 scram-sha-256" >> "$2"/pg_hba.conf && "$1" reload -D "$2"')
    const address = { port, user: server.user, password: server.password }
    return await until('the copy can be read', SETTLE_MS, () => readFinalState({ server: address }))
  } finally {
    await pgCtl('[ ! -e "$2"/postmaster.pid ] || "$1" stop -m immediate -D "$2"')
  }
}
