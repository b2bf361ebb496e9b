import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { isIPv4 } from 'node:net'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline/promises'
import { errorText } from '../../cluster/text/error-text.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { textAt } from '../../config/document-path.ts'
import { readEnvironment } from '../../config/environment.ts'
import { printGenerated } from '../../config/generated.ts'
import { mergePatch } from '../../config/merge.ts'
import { parseYaml } from '../../config/yaml/yaml.ts'
import { readAtMost, readTextIfExists } from '../../files/read.ts'
import type { SqlConnection } from '../../postgres/connection/sql.ts'
import { inspectDataDirectory } from '../../postgres/files.ts'
import { ownAddresses } from '../../system/own-addresses.ts'
import { findPostgres, whyDataVersionIsTooOld, whyServerIsTooOld } from '../installed-postgres.ts'
import { dataDirOf, firstConfiguration, joiningConfiguration, sectionAt } from './document.ts'
import type { Facts, FoundCluster, FoundServer } from './facts.ts'
import { agentReport, findCluster } from './find-cluster.ts'
import { connectLocally, findServer, runningDataDirectories } from './find-server.ts'
import { ADOPT_USAGE, type AdoptOptions, readOptions } from './options.ts'
import { planAdoption } from './plan.ts'
import { foundText, planText, stepText, withoutSecrets } from './print.ts'
import { ServerOwner } from './server-owner.ts'
import { checkConfiguration, type StepContext, takeStep } from './take-step.ts'
import { startsAgentWith } from './units.ts'

/**
 * Runs `matriarch adopt`, which puts a running PostgreSQL under the agent without a restart, or with `--join` adds this host to such a cluster. It
 * inspects the host, prints a plan, asks for confirmation, and takes the plan's steps. Returns the exit code.
 */
export async function adopt(argv: readonly string[]): Promise<number> {
  const options = readOptions(argv)
  if (options === null) {
    process.stdout.write(ADOPT_USAGE)
    return 0
  }
  if (typeof options === 'string') {
    process.stderr.write(`matriarch adopt: ${options}\n`)
    return 2
  }
  let connection: SqlConnection | null = null
  try {
    const found = await inspectHost(options)
    connection = found.connection
    return await planAndRun(found, options)
  } catch (error) {
    process.stderr.write(`matriarch adopt: ${errorText(error)}\n`)
    return 1
  } finally {
    connection?.close()
  }
}

async function planAndRun(found: StepContext, { network, dryRun, yes }: AdoptOptions): Promise<number> {
  const { facts } = found
  const verdict = planAdoption(facts, network)
  if (verdict.kind === 'refused') {
    for (const reason of verdict.reasons) process.stderr.write(`${reason}.\n`)
    process.stderr.write('Nothing was changed.\n')
    return 1
  }
  const { steps } = verdict
  process.stdout.write(`${foundText(facts)}\n${planText(verdict)}`)
  if (dryRun) {
    const text = printGenerated(withoutSecrets(facts.file.document))
    if (!facts.file.exists) process.stdout.write(`\n${facts.file.path} would be:\n\n${text}`)
    return 0
  }
  if (steps.length === 0) return 0
  if (!yes && !(await confirm())) {
    process.stderr.write('Nothing was changed.\n')
    return 1
  }
  if (facts.file.exists) await checkConfiguration(facts.file.path)
  for (const [i, step] of steps.entries()) {
    process.stdout.write(`${i + 1}. ${stepText(step)}\n`)
    await takeStep(step, found)
  }
  process.stdout.write(nextStepsText(facts, verdict.afterRestart.length > 0))
  return 0
}

function nextStepsText({ file, agentRuns, hasAgentUnit, isJoining }: Facts, needsRestart: boolean): string {
  if (agentRuns) return 'Done.\n'
  const { document, path } = file
  const [cluster, name] = [textForm(document['scope'] ?? ''), textForm(document['name'] ?? '')]
  const first = hasAgentUnit ? 'Done. See: matriarchctl list\n' : `Done. Now start the agent: matriarch ${path}\n`
  const restart = needsRestart ? `When it suits you: matriarchctl restart ${cluster} ${name}\n` : ''
  const next = isJoining
    ? isObject(document['raft'])
      ? 'When all hosts have joined, run `matriarch adopt` once more on each: it names the others in its file.\n'
      : ''
    : `On each further host: copy ${path} there, then: matriarch adopt --join COPY\n`
  return `${first}${restart}${next}`
}

async function confirm(): Promise<boolean> {
  if (!process.stdin.isTTY) throw new Error('there is no terminal to confirm on: review with --dry-run, then add --yes')
  const prompt = createInterface({ input: process.stdin, output: process.stdout })
  try {
    return /^y(es)?$/i.test((await prompt.question('\nGo on? [y/N] ')).trim())
  } finally {
    prompt.close()
  }
}

/** Gathers the facts for the plan. */
async function inspectHost(options: AdoptOptions): Promise<StepContext> {
  const path = resolve(options.config)
  const ownConfig = await readDocument(path)
  const joinedConfig = options.join === null ? null : await readDocument(options.join)
  if (options.join !== null && !joinedConfig) throw new Error(`${options.join} is missing`)
  const runningDir = runningDirectory(options.dataDir, ownConfig)
  const dataDir = runningDir ?? options.dataDir ?? dataDirOf(ownConfig ?? joinedConfig ?? {})
  const owner = new ServerOwner(await ownerOf(dataDir))
  const hasAgentUnit = await startsAgentWith(path)
  // From here on, the command runs as the owner of the data directory.
  owner.become()
  throwIfRefused(whyDataVersionIsTooOld(dataDir))

  const connection = runningDir === null ? null : connectLocally(runningDir, owner.name)
  try {
    const server = connection && runningDir !== null ? await findServer(runningDir, connection) : null
    const agentRuns = ownConfig !== null && (await agentReport(ownConfig)) !== null
    // If this host's agent runs already, it has joined, and `--join` is only being repeated.
    const isJoining = joinedConfig !== null && !agentRuns
    const knownConfig = joinedConfig ?? ownConfig
    // The cluster is looked up only where something can answer: the running agents, or an external DCS.
    const cluster =
      knownConfig && (isJoining || agentRuns || isExternalStore(knownConfig)) ? await findCluster(knownConfig) : null
    const document = ownConfig ?? newDocument(options, { server, dataDir, joinedConfig, cluster })
    const needsLookupByNewFile = !ownConfig && !isJoining && isExternalStore(document)
    const facts: Facts = {
      server,
      isDataDirEmpty: (await inspectDataDirectory(dataDir)).kind === 'empty',
      file: { path, exists: ownConfig !== null, document },
      cluster: needsLookupByNewFile ? await findCluster(document) : cluster,
      isJoining,
      agentRuns,
      hasAgentUnit,
    }
    return { facts, owner, connection }
  } catch (error) {
    connection?.close()
    throw error
  }
}

function throwIfRefused(reason: string | null): void {
  if (reason !== null) throw new Error(`${reason}. Nothing was changed.`)
}

async function readDocument(path: string): Promise<JsonObject | null> {
  const text = await readTextIfExists(path, readAtMost)
  if (text === null) return null
  const parsed = parseYaml(text)
  if (parsed.kind === 'error') throw new Error(`${path}: ${parsed.message}`)
  return isObject(parsed.value) ? parsed.value : {}
}

/** Returns the data directory of the running server to adopt, or `null` if none runs. */
function runningDirectory(given: string | null, ownConfig: JsonObject | null): string | null {
  const running = runningDataDirectories()
  const wanted = given ?? (ownConfig && running.length > 1 ? dataDirOf(ownConfig) : null)
  if (wanted !== null) return running.find((one) => one === resolve(wanted)) ?? null
  if (running.length > 1)
    throw new Error(`several PostgreSQL servers run here. Choose one by --data-dir: ${running.join(', ')}`)
  return running[0] ?? null
}

/** Returns the owner of the data directory. If that directory does not exist, it returns the user `postgres` that the packages create. */
async function ownerOf(dataDir: string): Promise<ServerOwner['ids']> {
  const found = await stat(dataDir).catch(() => null)
  if (found) return { uid: found.uid, gid: found.gid }
  const line = /^postgres:[^:]*:(\d+):(\d+):/m.exec(await readFile('/etc/passwd', 'utf8'))
  if (!line) throw new Error('There is neither a PostgreSQL nor a user postgres here: install PostgreSQL first')
  return { uid: Number(line[1]), gid: Number(line[2]) }
}

/** Whether the DCS is external, and so can be asked before the first agent runs. */
function isExternalStore(document: JsonObject): boolean {
  return !isObject(document['raft'])
}

interface ConfigurationSources {
  readonly server: FoundServer | null
  readonly dataDir: string
  readonly joinedConfig: JsonObject | null
  readonly cluster: FoundCluster | null
}

/** Builds this host's configuration: from the other member's file with `--join`, and otherwise from the running server. */
function newDocument(
  options: AdoptOptions,
  { server, dataDir, joinedConfig, cluster }: ConfigurationSources,
): JsonObject {
  const environment = readEnvironment(process.env).document
  const address = options.address ?? onlyAddress()
  const name = options.name ?? hostname()
  if (joinedConfig) {
    const keepsStandby = server?.isStandby === true
    // With `config_dir`, a copy of the leader comes with settings that name the leader's data directory, so this host must use the same path.
    const theirDataDir = dataDirOf(joinedConfig)
    if (!server && sectionAt(joinedConfig, 'postgresql')['config_dir'] !== undefined && dataDir !== theirDataDir)
      throw new Error(`a new host has its data where the others have them: ${theirDataDir}`)
    // The other member's `bin_dir` is preferred if it exists here, so that this host gets the same version.
    const theirBinDir = textAt(joinedConfig, ['postgresql', 'bin_dir'])
    const binDir =
      server?.running.binDir ?? (existsSync(join(theirBinDir, 'postgres')) ? theirBinDir : findPostgres(''))
    if (binDir === null) throw new Error('PostgreSQL is not installed here')
    if (!server) throwIfRefused(whyServerIsTooOld({ dataDir, binDir, binName: {} }))
    const host = { name, address, dataDir, binDir, server: keepsStandby ? server : null, voters: cluster?.voters ?? [] }
    return mergePatch(joiningConfiguration(joinedConfig, host), environment)
  }
  if (!server) throw new Error('No PostgreSQL runs here. To make this host a copy of another: --join')
  if (options.cluster === null && !server.isStandby)
    throw new Error('how shall the cluster be called? Add --cluster NAME')
  const place = { cluster: options.cluster ?? '', name, address, network: options.network }
  return firstConfiguration(server, place, environment, () => randomBytes(16).toString('hex'))
}

/** Returns the host's only IPv4 address apart from loopback. Throws if it has none or several. */
function onlyAddress(): string {
  const outward = ownAddresses('without loopback').filter((address) => isIPv4(address))
  if (outward.length === 1 && outward[0] !== undefined) return outward[0]
  throw new Error(
    `at which address do the other hosts reach this one? Add --address (${outward.join(', ') || 'none was found'})`,
  )
}
