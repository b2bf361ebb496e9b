import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { controllersBinary, NAMESPACE } from '../harness/kubernetes.ts'
import { ManagedCluster, SETTLE_MS } from '../harness/operator/managed-cluster.ts'
import { defineKinds, kubectl, type OperatorLab, startImageLab } from '../harness/operator/operator-lab.ts'
import { whyNoPods } from '../harness/pods/permission.ts'
import { sleep, until } from '../harness/wait.ts'

const skip =
  controllersBinary() === null
    ? 'there is no control plane: node scripts/kubernetes.mjs installs it or says why'
    : await whyNoPods()

const teams: Record<string, readonly string[]> = {
  shop: ['ann', 'bob', 'app', 'cron_admin'],
  dba: ['dan'],
  bi: ['eve'],
}
let outage: string | null = null
const teamsApi = createServer(({ url = '', headers }, response) => {
  const member = teams[url.replace('/teams/', '')]
  const status = headers.authorization !== 'Bearer token-of-the-operator' ? 401 : member ? 200 : 404
  response.writeHead(status).end(outage ?? JSON.stringify({ member }))
})

let place: OperatorLab
let shop: ManagedCluster
let operator: ChildProcess | undefined
let log = ''

// The operator runs as a local process, not in a pod, so that it can reach the fake Teams API on 127.0.0.1.
before(async () => {
  if (skip) return
  await once(teamsApi.listen(0, '127.0.0.1'), 'listening')
  place = await startImageLab()
  shop = new ManagedCluster(place.lab, 'shop')
  const { api } = place.lab
  await defineKinds(api)
  const data = {
    docker_image: 'lab',
    enable_teams_api: 'true',
    teams_api_url: `http://127.0.0.1:${(teamsApi.address() as AddressInfo).port}`,
    enable_postgres_team_crd: 'true',
    enable_team_member_deprecation: 'true',
    postgres_superuser_teams: 'dba',
    protected_role_names: 'admin,cron_admin',
    team_api_role_configuration: "log_statement:all,search_path:'data,public'",
    // Debian has no PAM module for OAuth. pam_exec stands in for it, and accepts only the password "valid-token".
    pam_module: 'pam_exec.so',
    pam_configuration: 'expose_authtok quiet /usr/bin/grep -qzx valid-token',
    resync_period: '10s',
  }
  await api.call('POST', `${NAMESPACE}/configmaps`, { metadata: { name: 'settings' }, data })
  const stringData = { 'read-only-token-secret': 'token-of-the-operator' }
  await api.call('POST', `${NAMESPACE}/secrets`, { metadata: { name: 'postgresql-operator' }, stringData })
  const env = { KUBECONFIG: await api.kubeconfig(), CONFIG_MAP_NAME: 'settings' }
  operator = spawn(process.execPath, ['dist/operator.cjs'], { env, stdio: ['ignore', 'ignore', 'pipe'] })
  operator.stderr?.setEncoding('utf8').on('data', (text: string) => {
    log += text
  })
})

after(async () => {
  operator?.kill('SIGKILL')
  teamsApi.close().closeAllConnections()
  await place?.close()
})

const ROLES = `SELECT string_agg(rolname || CASE WHEN rolsuper THEN ':superuser' WHEN rolcanlogin THEN '' ELSE ':nologin' END, ' ' ORDER BY rolname)
  FROM pg_roles r JOIN pg_auth_members ON member = r.oid AND roleid = 'zalandos'::regrole`

/** Declares a test. The tests share one cluster, and each begins in the state that the previous test left. */
function story(title: string, tell: () => Promise<void>): void {
  test(title, { skip, timeout: 3 * SETTLE_MS }, () =>
    tell().catch(async (error: unknown) => {
      const state = [await shop.ask('shop-0', ROLES), JSON.stringify((await shop.read()).status), log]
      throw new Error([String(error), ...state, place.lab.logTails(15)].join('\n'), { cause: error })
    }),
  )
}

const eventually = (what: string, holds: () => Promise<boolean>): Promise<unknown> =>
  until(what, SETTLE_MS, () => sleep(1000).then(holds))
const rolesAre = (wanted: string): Promise<unknown> =>
  eventually(`the roles are ${wanted}`, async () => (await shop.ask('shop-0', ROLES)) === wanted)
const conditionIs = (wanted: RegExp): Promise<unknown> =>
  eventually(`TeamsSynced is ${wanted}`, async () => {
    const found = (await shop.read()).status?.conditions.find(({ type }) => type === 'TeamsSynced')
    return wanted.test(`${found?.status} ${found?.message}`)
  })

async function logIn(user: string, password: string, sql = 'SELECT current_user'): Promise<string> {
  const [PGHOST] = await shop.addresses('shop')
  const env = { PGHOST, PGUSER: user, PGPASSWORD: password, PGDATABASE: 'postgres', PGSSLMODE: 'require' }
  return (await promisify(execFile)(join(place.programs.postgresBin, 'psql'), ['-XAtc', sql], { env })).stdout.trim()
}

story(
  "members of the cluster's team and of the superuser teams get PostgreSQL roles, and a team member logs in with a token through PAM",
  async () => {
    const spec = {
      teamId: 'shop',
      numberOfInstances: 1,
      postgresql: { version: place.major, parameters: { shared_buffers: '16MB' } },
      volume: { size: '1Gi' },
      patroni: { loop_wait: 2 },
      users: { app: [] },
    }
    await place.lab.apply(
      JSON.stringify({ apiVersion: 'acid.zalan.do/v1', kind: 'postgresql', metadata: { name: 'shop' }, spec }),
    )
    await shop.settled()
    await rolesAre('ann bob dan:superuser')
    await conditionIs(/^True/)
    const rights =
      "SELECT pg_has_role('app', 'member'), current_setting('log_statement'), current_setting('search_path')"
    await eventually('the Service has a pod', async () => (await shop.addresses('shop')).length > 0)
    assert.equal(await logIn('ann', 'valid-token', rights), 't|all|data, public')
    await assert.rejects(logIn('ann', 'other-token'), /PAM authentication failed/)
    await assert.rejects(logIn('app', 'valid-token'), /password authentication failed/)
    assert.equal(await logIn('app', await shop.credential('app', 'password')), 'app')
  },
)

story(
  'a PostgresTeam gives roles to its additional teams and members, but its additionalSuperuserTeams are ignored by default',
  async () => {
    const spec = {
      additionalTeams: { shop: ['virtual'], virtual: ['bi'] },
      additionalMembers: { virtual: ['tia'] },
      additionalSuperuserTeams: { shop: ['bi'] },
    }
    const team = { apiVersion: 'acid.zalan.do/v1', kind: 'PostgresTeam', metadata: { name: 'more' }, spec }
    await kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify(team))
    await rolesAre('ann bob dan:superuser eve tia')
    await conditionIs(/^True/)
  },
)

story(
  'while the Teams API returns invalid JSON, no team role is removed or renamed, and the status reports the error',
  async () => {
    outage = '<html>maintenance</html>'
    teams['shop'] = ['ann']
    await kubectl(place.lab.api, ['delete', 'pgteam', 'more'])
    await conditionIs(/^False no team role is removed or renamed: Teams API, team shop: expected JSON.*maintenance/)
    assert.equal(await shop.ask('shop-0', ROLES), 'ann bob dan:superuser eve tia')
    const { status } = await shop.read()
    assert.match(`${status?.PostgresClusterStatus} ${status?.reason}`, /^Running .*Teams API/)
  },
)

story(
  "a former team member's role is renamed and cannot log in; a member who returns gets the same role back",
  async () => {
    const oid = await shop.ask('shop-0', "SELECT 'bob'::regrole::oid")
    outage = null
    await rolesAre('ann bob_deleted:nologin dan:superuser eve_deleted:nologin tia_deleted:nologin')
    await assert.rejects(logIn('bob_deleted', 'valid-token'), /not permitted to log in/)
    Object.assign(teams, { shop: ['ann', 'bob', 'dan'], dba: [] })
    await rolesAre('ann bob dan eve_deleted:nologin tia_deleted:nologin')
    assert.equal(await logIn('bob', 'valid-token', "SELECT 'bob'::regrole::oid"), oid)
    await conditionIs(/^True/)
  },
)
