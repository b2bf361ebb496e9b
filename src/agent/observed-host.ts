import { MemberProblems, memberProblem } from '../cluster/reports/member-problem.ts'
import type { ClusterSettings } from '../cluster/settings/settings.ts'
import type { Config } from '../config/types.ts'
import type { Checkup } from '../ports/checkup.ts'
import { withBudget } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { ObserverPorts, ServerReader } from '../ports/observer.ts'
import { readPostmasterFile } from '../postgres/processes/postmaster-file.ts'
import { processStat } from '../postgres/processes/process-table.ts'
import { reportWriteLimit } from '../postgres/sessions/write-refusal.ts'
import { systemClock as clock } from '../system/clock.ts'
import { ActivityWatch } from './activity.ts'
import { HostMeter } from './host.ts'
import { checkupDefects } from './tasks/checkup.ts'
import { Disks } from './tasks/disks.ts'

const CHECKUP_MS = 120_000
const NEVER_ABORTED = new AbortController().signal

/** Builds what `matriarch observe` reads of this host and its server: disks, activity, problems, and the checkup for `doctor`. */
export function observedHost(config: () => Config, server: ServerReader, log: Log): ObserverPorts['host'] {
  const problems = new MemberProblems()
  const disks = new Disks(config, problems)
  const activity = new ActivityWatch({
    clock,
    dataDir: () => config().postgresql.dataDir,
    postmasterPid() {
      const file = readPostmasterFile(config().postgresql.dataDir)
      return file && processStat(file.pid) ? file.pid : null
    },
    sessions: (signal) => server.sessions(signal),
  })
  const check = async (settings: ClusterSettings): Promise<Checkup> => {
    const found = await withBudget(clock, CHECKUP_MS, NEVER_ABORTED, ({ signal }) => server.checkup(signal))
    const defects = typeof found === 'string' ? null : checkupDefects(found, [])
    const commits = await server.commitSettings(NEVER_ABORTED)
    return {
      // A text in place of the server's report says why there is none.
      server: typeof found === 'string' || commits ? found : 'it did not tell its commit settings',
      memory_bytes: new HostMeter().sample(clock.now()).memory?.totalBytes ?? null,
      is_fenced: config().watchdog.mode === 'required',
      is_standby_cluster: settings.standbyCluster !== null,
      repository: null,
      latent_faults: await server.latentFaults(settings, NEVER_ABORTED),
      local_commit_sources: commits?.localCommitSources ?? [],
      problems: [
        ...problems.list,
        ...(defects?.libraries ? [memberProblem('library_missing', defects.libraries)] : []),
        ...(defects?.collations ? [memberProblem('collation_mismatch', defects.collations)] : []),
      ],
    }
  }
  // Requests that arrive during a checkup share its result.
  let checking: Promise<Checkup> | null = null
  return {
    disks: () => disks.found,
    activity: () => activity.get(),
    problems: () => problems.list,
    checkup: (settings) => (checking ??= check(settings).finally(() => (checking = null))),
    async examine(seen) {
      reportWriteLimit({ problems, log }, seen?.writeLimit)
      problems.report('disk_full', (await disks.measure(clock.now(), null)).problem)
    },
  }
}
