import { repositoryAccess } from '../../backup/access.ts'
import { backupTool } from '../../backup/tools/choose.ts'
import { TASKS } from '../../cluster/background-tasks.ts'
import { leaderMember, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { doctorFinding } from '../../cluster/problems/doctor.ts'
import { connectionRemedy } from '../../cluster/problems/known-errors.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import { AMCHECK_SINCE, type CheckingProgram } from '../../cluster/reports/missing-program.ts'
import type { RehearsedLogin } from '../../cluster/reports/rehearsal.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { isObject } from '../../cluster/text/json.ts'
import type { Config } from '../../config/types.ts'
import { realHostProbes } from '../../config/validation/host-probes.ts'
import type { Ha } from '../../ha/world.ts'
import type { Checkup, LatentFault, ServerCheckup } from '../../ports/checkup.ts'
import type { Job, RunTask, TaskOutcome } from '../../ports/scheduler.ts'
import { queryOnce, type SqlOutcome } from '../../postgres/connection/sql.ts'
import { UpstreamQueries } from '../../postgres/connection/upstream.ts'
import { checkServer } from '../../postgres/monitoring/checkup.ts'
import { exposures, latentFaults } from '../../postgres/monitoring/latent-faults.ts'
import type { LocalPostgres } from '../../postgres/postgres.ts'
import { outranks } from '../../system/priority.ts'
import { hasGuard } from '../guard.ts'
import { HostMeter } from '../host.ts'
import { missingProtections } from '../protections.ts'
import type { FileCheck } from './file-check.ts'
import type { Rehearsal } from './rehearsal.ts'

/** A login costs the agent some 10 ms of CPU, so this pause per database keeps the checkup near 0.1 % with any number of databases. */
const PER_DATABASE_MS = 10_000
const QUERY_LIMIT_MS = 10_000

interface Parts {
  readonly ha: Pick<Ha, 'name' | 'clock' | 'problems' | 'memory' | 'log'>
  readonly files: FileCheck
  readonly rehearsal: Pick<Rehearsal, 'tryNow'>
  readonly config: () => Config
  readonly server: LocalPostgres
  /** Starts a cycle, which publishes the member key. */
  readonly wake: () => void
  readonly whyCodeIsPageable: string | null
  readonly runTask: RunTask
  readonly signal: AbortSignal
}

/**
 * Checks this member for `matriarchctl doctor`. As a background task it looks for missing libraries and changed collations, which make a member
 * unfit to lead.
 */
export class Checkups {
  readonly #parts: Parts
  /** The result of the last checkup, or why it failed. */
  #lastCheckup: ServerCheckup | string = 'it has not been checked'
  #awaitsFirstCheckup = true
  #repositoryRead: Promise<Checkup['repository']> | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Until a checkup has succeeded, the absence of a problem says nothing about this member. */
  get isPending(): boolean {
    return this.#awaitsFirstCheckup
  }

  /** The checkup's schedule starts again with each new postmaster. */
  readonly job: Job = {
    key: () => {
      const { postgres } = this.#parts.server.ports
      return postgres.state === 'running' ? String(postgres.current()?.pid) : null
    },
    run: (signal) => this.#checkServer(signal),
  }

  /** Runs the checks now, and returns this member's report for `doctor`. Concurrent calls share one read of the backup repository. */
  async checkup(): Promise<Checkup> {
    const { ha, config, server, runTask, signal } = this.#parts
    this.#repositoryRead ??= this.#readRepository().finally(() => (this.#repositoryRead = null))
    const [found, repository] = await Promise.all([
      runTask('checkup').then(() => this.#lastCheckup),
      this.#repositoryRead,
    ])
    const commits = typeof found === 'string' ? null : await server.ports.sql.commitSettings(signal)
    return {
      server: typeof found === 'string' || commits ? found : 'it did not tell its commit settings',
      memory_bytes: new HostMeter().sample(ha.clock.now()).memory?.totalBytes ?? null,
      is_fenced: hasGuard(config()) || config().watchdog.mode === 'required',
      is_standby_cluster: Boolean(ha.memory.settings.standbyCluster),
      repository,
      rewind_refusal: await this.#tryRewindLogin(),
      latent_faults: typeof found === 'string' ? [] : await this.#latentFaults(),
      local_commit_sources: commits?.localCommitSources ?? [],
      problems: ha.problems.list,
    }
  }

  /** Looks for missing libraries and changed collations, has the files checked anew, and reports the findings as problems of this member. */
  async #checkServer(signal: AbortSignal): Promise<TaskOutcome> {
    const { ha, server, runTask, wake } = this.#parts
    const { clock, problems, log } = ha
    const outcome = await checkServer(server.ports.sql, clock, signal, outputPlugins(ha.memory.settings)).catch(
      errorText,
    )
    this.#lastCheckup = typeof outcome === 'string' ? outcome : outcome.found
    if (typeof outcome === 'string') return { failed: true }
    const before = problems.list
    this.#parts.files.forgetResult()
    await runTask('accessFiles')
    const warn = (text: string): void => log.warning(`Checkup: ${text}`)
    const { libraries, collations } = checkupDefects(outcome.found, outcome.collationVersions)
    problems.report('library_missing', libraries, warn)
    problems.report('collation_mismatch', collations, warn)
    problems.report('program_missing', await this.#missingPrograms(), warn)
    this.#awaitsFirstCheckup = false
    if (problems.list !== before) wake()
    return { nextMs: Math.max(TASKS.checkup.everyMs, outcome.databases * PER_DATABASE_MS) }
  }

  async #missingPrograms(): Promise<Observed<'program_missing'> | null> {
    const { ha, config, server } = this.#parts
    const { binName, binDir } = config().postgresql
    const testsBackups = ha.memory.settings.backup && server.ports.sql.serverVersion >= AMCHECK_SINCE * 10000
    const missing: CheckingProgram[] = []
    for (const name of testsBackups ? (['pg_waldump', 'pg_amcheck'] as const) : (['pg_waldump'] as const))
      if ((await realHostProbes.findExecutable(binName[name] ?? name, binDir)) === null) missing.push(name)
    return missing.length === 0 ? null : { programs: missing, binDir }
  }

  /** Tries the login that a diverged member needs on the leader before a rewind or a new copy. Returns the reason if it is refused. */
  async #tryRewindLogin(): Promise<string | null> {
    const { ha, config, server, signal } = this.#parts
    const { name, postgresql } = config()
    if (!postgresql.useRewind && !postgresql.removeOnDivergedTimelines) return null
    const { view } = ha.memory.store
    const member = view && leaderMember(view)
    if (!member || member.name === name) return null
    const source = await server.ports.recovery.rewindSource({ kind: 'member', member }, signal)
    return source.kind === 'unreachable' && source.refused ? source.reason : null
  }

  /** Finds the faults that do no harm yet, but would at a restart, in a failover or under load. */
  async #latentFaults(): Promise<readonly LatentFault[]> {
    const { ha, config, server, signal, whyCodeIsPageable } = this.#parts
    const postmaster = server.ports.postgres.current()
    const missing = missingProtections({ outranksServer: postmaster && outranks(postmaster.pid), whyCodeIsPageable })
    const { connector, superuserKeywords } = server.ports.sql
    const ask = (sql: string): Promise<SqlOutcome> =>
      queryOnce({ connector, clock: ha.clock }, superuserKeywords, { sql, limitMs: QUERY_LIMIT_MS }, signal)
    const found = await Promise.all([latentFaults(config(), ask), exposures(config(), ask), this.#tryLogins()])
    return [...found.flat(), ...missing]
  }

  /** Tries each replication login again now. The rewind user's logins to the possible successors are tried only here, because no commit needs them. */
  async #tryLogins(): Promise<readonly LatentFault[]> {
    const { ha, config, server, signal } = this.#parts
    const { name, postgresql } = config()
    const logins = await this.#parts.rehearsal.tryNow()
    const { view } = ha.memory.store
    if (!view) return []
    const questions = new UpstreamQueries({ config, connector: server.ports.sql.connector, clock: ha.clock })
    const refused = (user: 'replication' | 'rewind', peer: string, error: string): LatentFault => {
      const when = peer === lockOwner(view) ? 'on a new connection' : 'after a change of leader'
      const headline = `it could not ${user === 'rewind' ? 'be rewound' : 'replicate'} from ${peer} ${when}`
      const advice = connectionRemedy(error) ?? `Look for the cause in the PostgreSQL log of ${peer}.`
      return doctorFinding(`${user}_login`, { headline, detail: error, advice })
    }
    const faultsOf = async ({
      member: peer,
      outcome,
      error,
      ageMs,
    }: RehearsedLogin): Promise<readonly LatentFault[]> => {
      if (outcome === 'unanswered') {
        const what = `whether ${name} could replicate from ${peer} (${error})`
        return [doctorFinding('not_checked', { what, advice: connectionRemedy(error) ?? 'Check again.' })]
      }
      const member = memberNamed(view, peer)
      const wasTried = ageMs !== null
      // The rewind login to the leader is left to `#tryRewindLogin`.
      const needsRewind = postgresql.useRewind && member && wasTried && peer !== lockOwner(view)
      const refusal = needsRewind ? await questions.loginRefusalOf({ kind: 'member', member }, 'rewind', signal) : null
      return [
        ...(outcome === 'refused' ? [refused('replication', peer, error)] : []),
        ...(refusal === null ? [] : [refused('rewind', peer, refusal)]),
      ]
    }
    return (await Promise.all(logins.map(faultsOf))).flat()
  }

  /** Checks this member's access to the backup repository. Returns `null` if no backups are configured. */
  async #readRepository(): Promise<Checkup['repository']> {
    const { ha, config, server, signal } = this.#parts
    const plan = ha.memory.settings.backup
    if (!plan) return null
    const { systemIdentifier } = ha.memory.bootstrap
    const major = String(Math.floor(server.ports.sql.serverVersion / 10000))
    return repositoryAccess(backupTool(plan, plan.stanza ?? config().scope), { systemIdentifier, major }, signal)
  }
}

/**
 * Lists the output plugins of the permanent logical slots. They come from the configuration, because a standby may have no copy of a permanent slot
 * yet.
 */
function outputPlugins({ useSlots, permanentSlots }: ClusterSettings): readonly string[] {
  const slots = useSlots ? Object.values(permanentSlots) : []
  return slots.flatMap((slot) =>
    isObject(slot) && typeof slot['plugin'] === 'string' && slot['plugin'] ? [slot['plugin']] : [],
  )
}

/** The facts of each defect, or `null` if the server does not have it. */
export function checkupDefects(found: ServerCheckup, versions: readonly string[]) {
  const listed = (names: readonly string[]) => (names.length === 0 ? null : { names, count: names.length })
  const collations = listed(found.changed_collations)
  return { libraries: listed(found.missing_libraries), collations: collations && { ...collations, versions } }
}
