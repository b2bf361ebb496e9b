import { BY_ROLE } from '../../cluster/reports/rehearsal.ts'
import type { Config } from '../../config/types.ts'
import type { Ha } from '../../ha/world.ts'
import type { Job, TaskOutcome } from '../../ports/scheduler.ts'
import { withIncludes } from '../../postgres/configuration/files/main-file.ts'
import { fileFingerprint } from '../../postgres/configuration/files/managed-files.ts'
import { queryOnce, type SqlOutcome } from '../../postgres/connection/sql.ts'
import { autoConfPath, mainFilePath } from '../../postgres/files.ts'
import { accessRulesDigest, hasAccessByRole } from '../../postgres/monitoring/access-rules.ts'
import { accessFileFaults, parameterFileFaults } from '../../postgres/monitoring/unloadable-files.ts'
import type { LocalPostgres } from '../../postgres/postgres.ts'
import { confirmedErrors } from '../../postgres/tools/binary-facts.ts'
import { Commands } from '../../postgres/tools/command-runner.ts'

const QUERY_LIMIT_MS = 10_000

interface Parts {
  readonly ha: Pick<Ha, 'clock' | 'problems'>
  readonly config: () => Config
  readonly server: LocalPostgres
}

/** The background task that looks for errors in pg_hba.conf, pg_ident.conf and the parameter files, which would fail the next start. */
export class FileCheck {
  readonly #parts: Parts
  /** The parameter files at the last check, or `null` unless that check found no fault. The fingerprint also changes with each reload. */
  #lastClean: { readonly paths: readonly string[]; readonly fingerprint: string } | null = null
  #rulesDigest: string | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The digest by which members' access rules are compared, or `BY_ROLE` if the rules depend on the role. The member key publishes it. */
  get accessRules(): string | undefined {
    return hasAccessByRole(this.#parts.config().postgresql) ? BY_ROLE : this.#rulesDigest
  }

  /**
   * The files are checked after each reload, and for as long as they have a fault. A reload that PostgreSQL ignores because of a
   * misspelled parameter does not change pg_conf_load_time(), so a change of a parameter file starts the check too.
   */
  readonly job: Job = {
    key: () => {
      const { postgres, sql } = this.#parts.server.ports
      if (postgres.state !== 'running') return null
      return sql.heartbeat.isOpen ? String(sql.lastObserved?.configurationLoadedAt) : null
    },
    run: (signal) => this.#check(signal),
  }

  /** Makes the next run check the files even if nothing has changed. */
  forgetResult(): void {
    this.#lastClean = null
  }

  async #check(signal: AbortSignal): Promise<TaskOutcome> {
    const { ha, config, server } = this.#parts
    const { sql } = server.ports
    const fingerprintOf = async (paths: readonly string[]): Promise<string> =>
      [sql.lastObserved?.configurationLoadedAt, ...(await Promise.all(paths.map(fileFingerprint)))].join(' ')
    const last = this.#lastClean
    // `forgetResult` may have been called during the `await`.
    if (last && last.fingerprint === (await fingerprintOf(last.paths)) && last === this.#lastClean) return {}
    const paths = await withIncludes([mainFilePath(config()), autoConfPath(config())])
    const fingerprint = await fingerprintOf(paths)
    const ask = (text: string): Promise<SqlOutcome> => sql.query(text, [], signal)
    const accessFaults = await accessFileFaults(ask, sql.serverVersion)
    this.#rulesDigest = (await accessRulesDigest(ask, config().postgresql)) ?? this.#rulesDigest
    if (accessFaults === null) return { failed: true }
    const parameterFaults = await this.#parameterFaults(signal)
    this.#lastClean = accessFaults.length === 0 && parameterFaults?.length === 0 ? { paths, fingerprint } : null
    const refused = ha.problems.factsOf('parameter_refused')
    const isReportedElsewhere = (fault: string): boolean =>
      refused?.case === 'broken_files' && refused.faults.some((known) => known.endsWith(fault))
    const faults = [...accessFaults, ...(parameterFaults ?? []).filter((fault) => !isReportedElsewhere(fault))]
    const ignoresReloads = parameterFaults?.some((fault) => /unrecognized|syntax error|could not open/.test(fault))
    const problem = faults.length === 0 ? null : { faults, ignoresReloads: ignoresReloads ?? false }
    return { problem, failed: parameterFaults === null && accessFaults.length === 0 }
  }

  /** The errors of pg_file_settings that would fail a start, or `null` if they could not be read. */
  #parameterFaults(signal: AbortSignal): Promise<readonly string[] | null> {
    const { ha, config, server } = this.#parts
    const { connector, superuserKeywords } = server.ports.sql
    const tools = { commands: new Commands(config, ha.clock), clock: ha.clock }
    return parameterFileFaults(
      (sql) => queryOnce({ connector, clock: ha.clock }, superuserKeywords, { sql, limitMs: QUERY_LIMIT_MS }, signal),
      (errors) => confirmedErrors(errors, config().postgresql.dataDir, tools, signal),
    )
  }
}
