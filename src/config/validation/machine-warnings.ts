import { dirname } from 'node:path'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { AMCHECK_SINCE, type CheckingProgram } from '../../cluster/reports/missing-program.ts'
import { splitHostPort } from '../../cluster/text/host-port.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, textForm } from '../../cluster/text/values.ts'
import { at, textAt } from '../document-path.ts'
import { asWritten, type LocalConfiguration, locate } from '../local.ts'
import type { Problem } from '../types.ts'
import type { HostProbes } from './host-probes.ts'
import { configuredBinDir, programName, programVersion } from './server-files.ts'

/**
 * Reports what this machine lacks for a configuration that is valid in itself. These are only warnings, because the check may run as
 * another user, or before everything is installed.
 */
export async function machineWarnings(local: LocalConfiguration, probes: HostProbes): Promise<Problem[]> {
  const { document } = local
  const warnings: Problem[] = []
  const add = (path: readonly string[], message: string): void => {
    warnings.push({ severity: 'warning', key: path.join('.'), message, ...locate(local, path) })
  }
  const directory = configuredBinDir(document)
  const lacks = async (program: string): Promise<boolean> =>
    (await probes.findExecutable(programName(document, program), directory)) === null
  const rewind = USE_REWIND_PATHS.find((path) => isTruthy(at(document, path)))
  if (rewind && (await lacks('pg_rewind')))
    add(
      rewind,
      `there is no ${programName(document, 'pg_rewind')} in ${directory || 'PATH'}: a former primary could not be rewound`,
    )
  const major = Number(await programVersion({ probes, document }))
  const needed: readonly CheckingProgram[] = major >= AMCHECK_SINCE ? ['pg_waldump', 'pg_amcheck'] : ['pg_waldump']
  // Without `postgres` the whole installation is missing, which the check of `bin_dir` reports.
  for (const name of (await lacks('postgres')) ? [] : needed)
    if (await lacks(name))
      add(['postgresql', 'bin_dir'], problemText('program_missing', { programs: [name], binDir: directory }))
  const dataDir = textAt(document, ['postgresql', 'data_dir'])
  const existingDirectory = dataDir === '' ? null : await nearestExistingDirectory(dataDir, probes)
  if (existingDirectory !== null && !(await probes.isWritable(existingDirectory)))
    add(['postgresql', 'data_dir'], `this user may not write in ${existingDirectory}`)
  for (const { origin } of local.sources)
    if (origin.kind === 'file' && holdsPassword(asWritten(local)) && (await probes.isReadableByAll(origin.path)))
      warnings.push(worldReadableWarning(origin.path))
  for (const file of new Set(local.secrets?.files.values()))
    if (await probes.isReadableByAll(file)) warnings.push(worldReadableWarning(file))
  for (const [i, partner] of (await silentPartners(document, probes)).entries())
    if (partner !== null) add(['raft', 'partner_addrs', String(i)], `${partner} does not answer: is it started yet?`)
  return warnings
}

function worldReadableWarning(file: string): Problem {
  const message = 'every user of this host can read it, with its passwords: chmod 600'
  return { severity: 'warning', key: '', message, file, line: null }
}

function holdsPassword(value: Json): boolean {
  if (typeof value !== 'object' || value === null) return false
  return Object.entries(value).some(([key, inner]) => (key === 'password' && isTruthy(inner)) || holdsPassword(inner))
}

/** Returns an entry for each Raft partner, in the configured order. It is `null` for this member itself and for a partner that answers. */
async function silentPartners(document: JsonObject, probes: HostProbes): Promise<readonly (string | null)[]> {
  const partners = at(document, ['raft', 'partner_addrs'])
  const self = textAt(document, ['raft', 'self_addr'])
  if (!Array.isArray(partners)) return []
  return Promise.all(
    (partners as readonly Json[]).map(async (partner) => {
      const { host, port } = splitHostPort(textForm(partner), null)
      if (partner === self || port === null || !/^\d{1,5}$/.test(port) || Number(port) > 65535) return null
      return (await probes.connect(host, Number(port))).kind === 'refused' ? textForm(partner) : null
    }),
  )
}

const USE_REWIND_PATHS = [
  ['postgresql', 'use_pg_rewind'],
  ['bootstrap', 'dcs', 'postgresql', 'use_pg_rewind'],
]

/** Returns the directory itself, or the nearest existing parent in which it would be created. */
async function nearestExistingDirectory(path: string, probes: HostProbes): Promise<string | null> {
  for (let candidate = path; ; candidate = dirname(candidate)) {
    const kind = await probes.kind(candidate)
    if (kind === 'directory') return candidate
    if (kind !== 'missing' || candidate === dirname(candidate)) return null
  }
}
