import { existsSync } from 'node:fs'
import { cp, lstat, mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { SURVEY_OPTIONS } from '../../cluster/connections/session-settings.ts'
import { StatusDocument } from '../../cluster/reports/member-status.ts'
import { needsNoStream } from '../../cluster/reports/stream-need.ts'
import { tcpHost } from '../../cluster/text/host-port.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { readFields } from '../../cluster/text/schema.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import { textForm } from '../../cluster/text/values.ts'
import { printGenerated } from '../../config/generated.ts'
import { withSecrets } from '../../config/secret-files.ts'
import { validateConfiguration } from '../../config/validation/validate.ts'
import { withList } from '../../config/yaml/yaml-edit.ts'
import { isPrivateFolder } from '../../files/own-folder.ts'
import { putFile } from '../../files/put-file.ts'
import { pollUntil } from '../../ports/clock.ts'
import { createOrAlter } from '../../postgres/bootstrap/roles.ts'
import { scramSecret } from '../../postgres/bootstrap/scram.ts'
import { sqlConnector } from '../../postgres/connection/connection.ts'
import type { SqlConnection } from '../../postgres/connection/sql.ts'
import { replaceFile } from '../../postgres/files.ts'
import { systemClock } from '../../system/clock.ts'
import { sectionAt, userOf } from './document.ts'
import type { Facts } from './facts.ts'
import { agentReport } from './find-cluster.ts'
import { rowsOf } from './find-server.ts'
import type { Step } from './plan.ts'
import type { ServerOwner } from './server-owner.ts'
import { AGENT_UNIT, detachFromUnit, startFileOf, systemctl } from './units.ts'

/* Carries out the steps with which `matriarch adopt` puts a running PostgreSQL under an agent. plan.ts chooses and describes them. */

const POLL_MS = 500
/** How long `adopt` waits for the new agent. The limit is long, because a joining agent may have to wait for a cycle of the other members. */
const AGENT_START_MS = 120_000
const SLOT_MS = 60_000
const never = new AbortController().signal

export interface StepContext {
  readonly facts: Facts
  readonly owner: ServerOwner
  /** A superuser connection to the server on this host. */
  readonly connection: SqlConnection | null
}

/** Throws with a message for the DBA. The earlier steps stay done, and the command can be repeated. */
export async function takeStep(step: Step, context: StepContext): Promise<void> {
  const { facts, owner } = context
  const { document } = facts.file
  switch (step.kind) {
    case 'write configuration':
      return writeConfiguration(step.path, document, owner)
    case 'name partners':
      return writeRaftPartners(step, owner)
    case 'create roles':
      return createRoles(await withSecrets(document), connectionOf(context))
    case 'let roles in':
      return addAccessRules(step, await withSecrets(document), context)
    case 'stop and move aside':
      return moveAside(step, owner)
    case 'start agent':
      return startAgent(document, owner)
    case 'release':
      return releaseFromUnit(step.unit, owner)
    case 'drop slot':
      return dropSlot(step.slot, facts)
  }
}

function connectionOf({ connection }: StepContext): SqlConnection {
  if (!connection) throw new Error('no server runs here')
  return connection
}

const HEADER = `# Written by \`matriarch adopt\`. It holds passwords. What is below bootstrap.dcs is in the DCS by now: change it there,
# with \`matriarchctl edit-config\`.
`

async function writeConfiguration(path: string, document: JsonObject, owner: ServerOwner): Promise<void> {
  const configDir = sectionAt(document, 'postgresql')['config_dir']
  // A joining host may have no Debian cluster. The leader's settings, which come with the copy, include `conf.d`.
  if (typeof configDir === 'string' && !existsSync(configDir))
    await mkdir(join(configDir, 'conf.d'), { recursive: true })
  await replaceAsOwner(path, `${HEADER}${printGenerated(document)}`, owner)
  await checkConfiguration(path)
}

/** Prints the errors of the file, and throws if an agent could not start with it. */
export async function checkConfiguration(path: string): Promise<void> {
  const status = await validateConfiguration({ configPath: path, ignoreListenPort: true, print: false })
  if (status !== 0) throw new Error(`${path} cannot be used. Correct it, or remove it, and give this command again`)
}

/** Writes a file that only the server's user may read. Root writes it if that user does not own the directory, as in /etc. */
async function replaceAsOwner(path: string, text: string, owner: ServerOwner): Promise<void> {
  const folder = dirname(path)
  const isOwners = await stat(folder).then(
    ({ uid }) => uid === owner.ids.uid,
    () => false,
  )
  if (isOwners) return putFile(path, text, 0o600)
  await owner.asRoot(async () => {
    await mkdir(folder, { recursive: true, mode: 0o755 })
    if (!(await isPrivateFolder(folder)))
      throw new Error(`Others can change files in ${folder}: choose another directory`)
    await putFile(path, text, 0o600, owner.ids)
  })
}

async function writeRaftPartners(
  { path, addresses }: Extract<Step, { kind: 'name partners' }>,
  owner: ServerOwner,
): Promise<void> {
  const text = withList(await readFile(path, 'utf8'), 'raft', 'partner_addrs', addresses)
  if (text === null) throw new Error(`${path} has no raft.partner_addrs: write there ${addresses.join(', ')}`)
  await replaceAsOwner(path, text, owner)
}

async function createRoles(document: JsonObject, connection: SqlConnection): Promise<void> {
  const authentication = sectionAt(document, 'postgresql', 'authentication')
  for (const [kind, right] of [
    ['superuser', 'SUPERUSER'],
    ['replication', 'REPLICATION'],
  ] as const) {
    const password = textForm(sectionAt(authentication, kind)['password'] ?? '')
    const user = { username: userOf(document, kind), password, options: {} }
    const { statements } = await createOrAlter(user, [right], (clear) => scramSecret(clear))
    for (const statement of statements) await rowsOf(connection, statement)
  }
}

const RULES_COMMENT = '# For the agents of Matriarch:'

/** Puts the agents' rules at the top of pg_hba.conf. If the agent then cannot log in, the file is restored. */
async function addAccessRules(
  { file, rules }: Extract<Step, { kind: 'let roles in' }>,
  document: JsonObject,
  context: StepContext,
): Promise<void> {
  const before = await readFile(file, 'utf8')
  const own = new Set([RULES_COMMENT, ...rules])
  const others = before.split('\n').filter((line) => !own.has(line.trim()))
  const mode = (await stat(file)).mode & 0o777
  const connection = connectionOf(context)
  const original = `${file}.before-matriarch`
  if (!(await lstat(original).catch(() => null))) await putFile(original, before, mode)
  await replaceFile(file, [RULES_COMMENT, ...rules, ...others].join('\n'), mode)
  await rowsOf(connection, 'SELECT pg_reload_conf()')
  const reason = await loginFailure(document, context)
  if (reason === null) return
  await replaceFile(file, before, mode)
  await rowsOf(connection, 'SELECT pg_reload_conf()')
  throw new Error(`The agent could not log in, so ${file} is as it was before. ${reason}`)
}

/** @param document the configuration, with its passwords */
function connectAsAgent(document: JsonObject, host: string, port: string): SqlConnection {
  const { password } = sectionAt(document, 'postgresql', 'authentication', 'superuser')
  const login = { user: userOf(document, 'superuser'), password: textForm(password ?? '') }
  return sqlConnector(systemClock).connection({ options: SURVEY_OPTIONS, host, port, dbname: 'postgres', ...login })
}

/**
 * Logs in as the agent will, and returns the error, or `null` on success. It retries, because the new rules take effect a moment after the reload.
 */
async function loginFailure(document: JsonObject, { facts }: StepContext): Promise<string | null> {
  const settings = new Map(facts.server?.running.settings.map(({ name, value }) => [name, value]))
  const agent = connectAsAgent(
    document,
    tcpHost(settings.get('listen_addresses') ?? ''),
    settings.get('port') ?? '5432',
  )
  try {
    let reason: string | null = null
    for (let i = 0; i < 20; i++) {
      reason = await rowsOf(agent, 'SELECT 1').then(
        () => null,
        (error: Error) => error.message,
      )
      if (reason === null) return null
      await systemClock.sleep(POLL_MS, never)
    }
    return reason
  } finally {
    agent.close()
  }
}

/** Stops the empty PostgreSQL on a host that joins a cluster, and moves its data directory aside to make room for a copy. */
async function moveAside(
  { dataDir, unit }: Extract<Step, { kind: 'stop and move aside' }>,
  owner: ServerOwner,
): Promise<void> {
  const aside = `${dataDir}.before-matriarch`
  if (await lstat(aside).catch(() => null)) throw new Error(`${aside} is there already: remove it first`)
  if (unit === null) throw new Error(`Stop the empty PostgreSQL in ${dataDir} and remove it, then come back`)
  await disableAtBoot(unit, owner)
  await owner.asRoot(() => systemctl('stop', unit))
  // A mount point, or a directory of a container's image, cannot be renamed and is copied instead.
  const isMoved = await rename(dataDir, aside).then(
    () => true,
    () => false,
  )
  if (!isMoved) {
    await cp(dataDir, aside, { recursive: true, preserveTimestamps: true })
    for (const name of await readdir(dataDir)) await rm(join(dataDir, name), { recursive: true })
  }
  await mkdir(dataDir, { recursive: true, mode: 0o700 })
}

async function startAgent(document: JsonObject, owner: ServerOwner): Promise<void> {
  await owner.asRoot(() => systemctl('enable', '--now', AGENT_UNIT))
  const hasTakenOver = await pollUntil(
    systemClock,
    { everyMs: POLL_MS, limitMs: AGENT_START_MS, signal: never },
    async () => {
      const report = await agentReport(document)
      return report !== null && isInCharge(report)
    },
  )
  if (!hasTakenOver) throw new Error('The agent has not taken PostgreSQL over yet. See journalctl -u matriarch')
}

/** Whether the member is being copied, or runs as the primary or as a replica that streams or is not going to. */
function isInCharge(report: JsonObject): boolean {
  const { state, role, replication_state } = readFields(StatusDocument, report)
  if (state !== 'running') return state === 'creating replica'
  return role === 'primary' || replication_state === 'streaming' || needsNoStream(report)
}

/** Takes the server out of its systemd unit while it keeps running, so that only the agent starts and stops it. */
async function releaseFromUnit(unit: string, owner: ServerOwner): Promise<void> {
  await disableAtBoot(unit, owner)
  await owner.asRoot(() => detachFromUnit(unit))
}

/** Keeps the unit from starting PostgreSQL at boot. For a Debian cluster that is decided by its `start.conf`. */
async function disableAtBoot(unit: string, owner: ServerOwner): Promise<void> {
  const path = startFileOf(unit)
  if (path === null) {
    await owner.asRoot(() => systemctl('disable', unit))
    return
  }
  const text = await readFile(path, 'utf8')
  const { mode } = await stat(path)
  await replaceFile(path, text.replace(/^\s*(auto|manual|disabled)\b.*$/m, 'manual'), mode & 0o777)
}

/** Drops a physical slot on the leader once it is inactive. If the slot stays in use, this throws with the statement to run by hand. */
async function dropSlot(slot: string, { cluster, file }: Facts): Promise<void> {
  if (!cluster?.leader) return
  const { host, port } = cluster.leader
  const leader = connectAsAgent(await withSecrets(file.document), host, port)
  const condition = `FROM pg_replication_slots WHERE slot_name = ${quoteLiteral(slot)} AND slot_type = 'physical'`
  try {
    const isGone = await pollUntil(systemClock, { everyMs: POLL_MS, limitMs: SLOT_MS, signal: never }, async () => {
      await rowsOf(leader, `SELECT pg_drop_replication_slot(slot_name) ${condition} AND NOT active`)
      return (await rowsOf(leader, `SELECT 1 ${condition}`)).length === 0
    })
    if (isGone) return
  } finally {
    leader.close()
  }
  throw new Error(
    `The slot ${slot} is still in use on ${host}. Drop it there when it is not: SELECT pg_drop_replication_slot(${quoteLiteral(slot)})`,
  )
}
