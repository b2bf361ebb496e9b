import { ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { textAt } from '../../config/document-path.ts'
import { defineCommand, flag, required } from '../cli/command.ts'
import { clusterName, readGroup, requireConfig, storeConfig } from '../dcs/reading.ts'
import { isSameValue, parseMapping } from '../edit-config/config-edit.ts'
import { findingText, newFindings, parametersOfLeader, type ServerParameter } from '../edit-config/config-findings.ts'
import { Aborted, CtlError } from '../errors.ts'
import { resultWithin } from '../poll.ts'
import { type Primary, provideDatabases, provideRoles, serverObstacles } from '../provision/apply.ts'
import { type Description, readDescription } from '../provision/description.ts'
import { configObstacles, describedConfig, PREDEFINED_ROLES, unknownRoles } from '../provision/plan.ts'
import type { Session } from '../session.ts'
import { type LeaderServer, leaderServer } from '../upgrade/leader-server.ts'

/** Before PostgreSQL 15, CREATE DATABASE waits for two checkpoints. */
const LIMIT_MS = 300_000
const SYSTEM_USERS = { superuser: 'postgres', replication: 'replicator', rewind: 'rewind_user' } as const

export default defineCommand({
  description:
    'Give a cluster what a YAML file describes: roles (flags, member_of, password), databases (owner, extensions), pg_hba (a list of rules) ' +
    'and config (dynamic settings). It checks all of it first, and drops nothing. The Ansible playbook runs it. - reads standard input.',
  arguments: { file: required('FILE') },
  options: {
    check: flag('--check', 'Only compare the file with the cluster, and change nothing'),
    offline: flag('--offline', 'Only check the file, for a cluster that does not exist yet'),
  },
  async run(session, { file }, { check, offline }) {
    const systemRoles = Object.entries(SYSTEM_USERS).map(
      ([kind, usual]) => textAt(session.config.written, ['postgresql', 'authentication', kind, 'username']) || usual,
    )
    const text = file === '-' ? await session.terminal.readAll() : await session.tools.readFile(file)
    const description = readDescription(parseMapping(text, 'The description'), [...systemRoles, ROUTER_LOGIN.role])
    refuse(description.mistakes)
    if (!offline) return provision(session, description, check)
    const ofConfig = await configMistakes({}, describedConfig({}, description), async () => [])
    refuse([...unknownRoles(description, PREDEFINED_ROLES), ...ofConfig])
  },
})

function refuse(mistakes: readonly string[]): void {
  if (mistakes.length > 0) throw new CtlError(`Nothing was changed:\n  ${mistakes.join('\n  ')}`)
}

/** Unlike in `edit-config`, a warning counts too, because no person reads it before the change. */
async function configMistakes(
  before: JsonObject,
  after: JsonObject,
  askServer: (names: readonly string[]) => Promise<readonly ServerParameter[]>,
): Promise<readonly string[]> {
  return (await newFindings(before, after, askServer)).map(findingText)
}

async function provision(session: Session, description: Description, onlyCheck: boolean): Promise<void> {
  const cluster = clusterName(session, null)
  const group = await readGroup(session, cluster)
  const config = requireConfig(group)
  const [before, after] = [config.document, describedConfig(config.document, description)]
  const obstacles = [
    ...(await configMistakes(before, after, (names) => parametersOfLeader(session, cluster, group, names))),
    ...configObstacles(before, after, session.config.written, description),
  ]
  let isChanged = false
  const report = (change: string): void => {
    isChanged = true
    session.terminal.write(`${change}\n`)
  }
  const hasObjects = description.roles.length + description.databases.length > 0
  if (hasObjects && !group.settings.standbyCluster)
    await onPrimary(session, leaderServer(session, cluster, group), report, async (primary) => {
      refuse([...obstacles, ...(await serverObstacles(primary, description))])
      if (onlyCheck) return
      await provideRoles(primary, description)
      await provideDatabases(primary, description)
    })
  else if (hasObjects) session.log.warning(`${cluster} is a standby cluster, so its roles and databases are left out`)
  refuse(obstacles)
  if (onlyCheck) return
  if (!isSameValue(before, after)) {
    await storeConfig(session, { cluster, group: null }, after, config.version)
    report('Configuration changed')
  }
  if (!isChanged) session.terminal.write('Not changed\n')
}

async function onPrimary(
  session: Session,
  server: LeaderServer,
  report: Primary['report'],
  work: (primary: Primary) => Promise<void>,
): Promise<void> {
  const primary: Primary = {
    in: (database) => ({ query: async (sql) => ({ rows: await server.records(database, sql) }) }),
    report,
  }
  const isDone = await resultWithin(session, LIMIT_MS, () => work(primary).then(() => true)).finally(() =>
    server.close(),
  )
  if (isDone) return
  if (session.signal.aborted) throw new Aborted()
  throw new CtlError(`The primary has not finished within ${LIMIT_MS / 1000} s. When commits work, run this again`)
}
