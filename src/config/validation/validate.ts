/**
 * `--validate-config` finds faults before an agent starts with them. It combines the checks of the settings table, what the agent itself would report
 * at startup, what this machine lacks, and the state of the certificates.
 */

import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { bootstrapDcs } from '../document-path.ts'
import { bootstrapWarnings, effectiveConfig, localWarnings } from '../effective.ts'
import { readEnvironment } from '../environment.ts'
import { type ConfigFiles, realFiles } from '../files.ts'
import { isSecretPath } from '../keys/all.ts'
import { asWritten, type LocalConfiguration, loadLocal, locate, minimalProblems, printProblem } from '../local.ts'
import type { Finding } from '../sections/section.ts'
import { isWitness } from '../sections/section-store.ts'
import { certificateUses, judgeCertificates, readCertificateFiles } from '../tls/certificates.ts'
import type { Problem } from '../types.ts'
import { printYaml } from '../yaml/yaml-print.ts'
import type { Issue } from './check.ts'
import { type HostProbes, realHostProbes } from './host-probes.ts'
import { machineWarnings } from './machine-warnings.ts'
import { ownPorts } from './own-ports.ts'
import { configurationIssues } from './schema.ts'

export interface ValidationRequest {
  readonly configPath: string | null
  /** Ports that are in use are no error. */
  readonly ignoreListenPort: boolean
  /** Print the merged configuration if it is valid. */
  readonly print: boolean
}

/** The check's output and its exit code, which is 0 for a valid configuration. */
export interface ValidationResult {
  readonly exitCode: 0 | 1
  readonly stdout: string
  readonly stderr: string
}

export interface ValidationDeps {
  readonly env: Readonly<Record<string, string | undefined>>
  readonly files: ConfigFiles
  readonly probes: HostProbes
}

/** Runs `--validate-config`, prints the result and returns the exit code (spec configuration.md 9). */
export async function validateConfiguration(request: ValidationRequest): Promise<number> {
  const result = await runValidation(request, { env: process.env, files: realFiles, probes: realHostProbes })
  process.stdout.write(result.stdout)
  process.stderr.write(result.stderr)
  return result.exitCode
}

export async function runValidation(request: ValidationRequest, deps: ValidationDeps): Promise<ValidationResult> {
  const environment = readEnvironment(deps.env)
  const loaded = await loadLocal({ path: request.configPath, environment, files: deps.files })
  if (loaded.kind === 'broken') return failed(loaded.problems.map(printProblem))
  const { local } = loaded
  const { configPath, ignoreListenPort } = request
  if (
    Object.keys(local.document).length === 0 &&
    configPath !== null &&
    (await deps.files.kind(configPath)) === 'missing'
  )
    return failed(minimalProblems(local.document, configPath).map(printProblem))
  const tableIssues = await configurationIssues(local.document, {
    probes: deps.probes,
    ignoreListenPort,
    ownPorts: ignoreListenPort ? new Set() : await ownPorts(local.document, deps.probes),
    document: local.document,
  })
  // A witness runs no PostgreSQL, so of the further checks only those of its certificates apply.
  const found = [
    ...(isWitness(local.document) ? [] : [...agentProblems(local), ...(await machineWarnings(local, deps.probes))]),
    ...(await certificateProblems(local, deps.probes)),
  ]
  // A key that has an issue already is not reported a second time.
  const others = found.filter(({ key }) => !tableIssues.some(({ path }) => concernSameKey(path.join('.'), key)))
  const lines = [
    ...tableIssues.map((one) => printIssue(one, local)),
    ...others.map((one) => `${one.severity === 'fatal' ? '' : 'warning: '}${printProblem(one)}`),
  ]
  const isInvalid = tableIssues.length > 0 || others.some((one) => one.severity === 'fatal')
  return {
    exitCode: isInvalid ? 1 : 0,
    stdout: request.print && !isInvalid ? printYaml(withBinDir(asWritten(local)), { width: 80 }) : '',
    stderr: lines.map((line) => `${line}\n`).join(''),
  }
}

/** Returns what an agent would report at startup with this configuration. `fatal` means that it would not start. */
function agentProblems(local: LocalConfiguration): Problem<Finding['severity']>[] {
  const dynamic = bootstrapDcs(local.document) ?? {}
  const outcome = effectiveConfig({ local, dynamic, previous: null, place: { cwd: '/', home: '/' } })
  if (outcome.kind === 'ok') return [...outcome.warnings]
  // A problem without a key, such as a missing DCS section, is already reported by the schema's checks.
  const fatal = outcome.problems.filter(({ key }) => key !== '').map((one) => ({ ...one, severity: 'fatal' as const }))
  return [...fatal, ...localWarnings(local), ...bootstrapWarnings(local)]
}

async function certificateProblems(
  local: LocalConfiguration,
  probes: HostProbes,
): Promise<Problem<Finding['severity']>[]> {
  const uses = certificateUses(local.document)
  const { findings } = judgeCertificates(
    uses,
    await readCertificateFiles(uses, (path) => probes.read(path)),
    Date.now(),
  )
  return findings.map(({ key, kind, message }) => ({
    severity: kind === 'error' ? 'fatal' : 'warning',
    key,
    message,
    ...locate(local, key.split('.')),
  }))
}

/** Whether two dotted keys are the same, or one lies below the other. */
function concernSameKey(one: string, other: string): boolean {
  return one === other || one.startsWith(`${other}.`) || other.startsWith(`${one}.`)
}

function failed(lines: readonly string[]): ValidationResult {
  return { exitCode: 1, stdout: '', stderr: `${lines.join('\n')}\n` }
}

/** `<dotted.path> <value> <message> (<file>:<line>)`; the value of a secret is not shown. */
function printIssue({ path, valueText, message }: Issue, local: LocalConfiguration): string {
  const secret = valueText !== '' && isSecretPath(path)
  const { file, line } = locate(local, path)
  const place = file === null ? '' : ` (${file}${line === null ? '' : `:${line}`})`
  return `${path.join('.')} ${secret ? '***' : valueText} ${message}${place}`
}

/** The printed configuration always shows `postgresql.bin_dir`, which is empty by default. */
function withBinDir(document: JsonObject): JsonObject {
  const postgresql = document['postgresql']
  return isObject(postgresql) ? { ...document, postgresql: { bin_dir: '', ...postgresql } } : document
}
