// Runs a witness: a voter of the embedded Raft on a host without PostgreSQL, which gives two servers a majority when one is lost. It also votes in
// fast failover, and answers `matriarchctl certificates`. `matriarch raft-controller` is the command that starts one.

import { randomUUID } from 'node:crypto'
import { type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { readEnvironment } from '../config/environment.ts'
import { realFiles } from '../config/files.ts'
import { loadLocal } from '../config/local.ts'
import { type Finding, Section } from '../config/sections/section.ts'
import { EARLY_LOG, logConfig } from '../config/sections/section-log.ts'
import { storeConfig } from '../config/sections/section-store.ts'
import { answerCertificates } from '../config/tls/certificate-change.ts'
import { parseRaftOptions } from '../dcs/raft/index.ts'
import { answerAsWitness } from '../dcs/raft/witness-votes.ts'
import { WitnessVoter } from '../ha/fast-failover/witness-voter.ts'
import { createLogging } from '../log/logging.ts'
import { RaftNode } from '../raft/node/node.ts'
import { systemClock } from '../system/clock.ts'
import { systemRandom } from '../system/random.ts'
import { printProblems } from './settings-source.ts'
import { serviceState } from './systemd.ts'

/** The interval at which the witness checks whether its Raft node has failed. */
const CHECK_MS = 1000
/** A witness that still waits for its Raft group logs the reason after this time, and then at each interval. */
const FIRST_NOTICE_MS = 5000
const NOTICE_INTERVAL_MS = 60_000

/**
 * Runs a Raft voter without a PostgreSQL server, as in a third site (spec dcs.md 3.8), and returns the exit code. Its configuration needs
 * only the section `raft` with `self_addr`, and may have `log`.
 */
export async function runController(configPath: string | null): Promise<number> {
  const environment = readEnvironment(process.env)
  for (const variable of environment.consumed) delete process.env[variable]
  const loaded = await loadLocal({
    path: configPath,
    environment,
    files: realFiles,
    needsSecret: ([section]) => section === 'raft',
  })
  if (loaded.kind === 'broken') return printProblems(loaded.problems)
  return runWitness(loaded.local.document)
}

/**
 * Runs a Raft voter without PostgreSQL, and returns the exit code. The packages' service runs this in place of an agent if the configuration has
 * `raft.witness`.
 */
export async function runWitness(document: JsonObject): Promise<number> {
  const store = storeConfig({ raft: document['raft'] ?? {} })
  const parsed = parseRaftOptions(store.section)
  if (parsed.kind === 'problems') return printProblems(parsed.problems)
  const { selfAddress, ...rest } = parsed.options
  if (selfAddress === null) return fail('raft.self_addr is missing: a voter needs an address')

  const findings: Finding[] = []
  const section = sectionOf(document, 'log')
  const config = logConfig(new Section(section, ['log'], findings))
  const fatal = findings.find(({ severity }) => severity === 'fatal')
  if (fatal) return fail(`${fatal.path.join('.')} ${fatal.message}`)
  const logging = createLogging(EARLY_LOG, {
    wallMs: () => systemClock.wallMs(),
    pid: process.pid,
    fileMode: 0o666 & ~process.umask(),
  })
  const configured = await logging.reconfigure(config)
  if (configured.kind === 'broken') return fail(`log: ${configured.reason}`)
  const log = logging.log('raft')

  const end = new AbortController()
  const voter = new WitnessVoter(systemClock, randomUUID)
  const started = await RaftNode.start(
    { selfAddress, ...rest },
    {
      clock: systemClock,
      random: systemRandom,
      log,
      // Answers the requests that reach a witness over its Raft port, because it has no REST API. `undefined` means an unknown request.
      asWitness: (request) => {
        if (request['do'] === 'certificates') return answerCertificates(document, request, systemClock.wallMs())
        if (request['do'] !== 'peer-lease') return undefined
        return Promise.resolve(answerAsWitness(request, (one) => voter.receive(one)))
      },
    },
  )
  if (started.kind === 'impossible') {
    log.critical(started.text)
    await logging.flush()
    return 1
  }
  for (const name of ['SIGTERM', 'SIGINT'] as const) process.on(name, () => end.abort())
  process.on('SIGHUP', () => log.info('raft: nothing of the configuration of a voter can be changed while it runs'))
  log.info(`raft: voting as ${selfAddress}`)
  serviceState(process.env, systemClock, log).reportReady()
  const exit = await waitForExit(started.node, log, end.signal)
  await started.node.stop()
  await logging.flush()
  return exit
}

/** Waits until the witness is told to stop (exit code 0) or its Raft node fails (1). Until the node has joined its group, it logs why not. */
async function waitForExit(node: RaftNode, log: { info(text: string): void }, signal: AbortSignal): Promise<number> {
  for (let waitedMs = 0; !signal.aborted; waitedMs += CHECK_MS) {
    if (node.failure !== null) return 1
    const { joinProgress } = node
    if (
      joinProgress.kind !== 'arrived' &&
      (waitedMs === FIRST_NOTICE_MS || (waitedMs > 0 && waitedMs % NOTICE_INTERVAL_MS === 0))
    )
      log.info(`The Raft group is not available yet: ${joinProgress.reason}`)
    await systemClock.sleep(CHECK_MS, signal)
  }
  return 0
}

function fail(text: string): number {
  process.stderr.write(`matriarch raft-controller: ${text}\n`)
  return 1
}
