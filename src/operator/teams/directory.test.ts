import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Gateway, Request } from '../../http/gateway.ts'
import { systemClock as clock } from '../../system/clock.ts'
import { KubernetesApi } from '../api.ts'
import { parseSettings } from '../core/settings.ts'
import { TeamDirectory } from './directory.ts'

const TOKEN = 'token-of-the-operator'

/**
 * Creates a `TeamDirectory` whose Teams API is `listener`, on loopback. Its fake Kubernetes API has the Secret with the token, and no
 * `PostgresTeam` kind.
 */
async function directoryOf(t: TestContext, listener: RequestListener, given: JsonObject = {}): Promise<TeamDirectory> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/api/`
  const { settings } = parseSettings({
    enable_teams_api: true,
    teams_api_url: url,
    operator_namespace: 'ops',
    ...given,
  })
  const call = async ({ path }: Request) => ({
    kind: 'answered',
    status: path.endsWith('/ops/secrets/postgresql-operator') ? 200 : 404,
    body: JSON.stringify({ data: { 'read-only-token-secret': btoa(`${TOKEN}\n`) } }),
  })
  return new TeamDirectory({
    api: new KubernetesApi({ call } as unknown as Gateway),
    clock,
    settings,
    namespaces: [''],
  })
}

test("the Teams API is asked once for all clusters of a team, with the token, and the team's name stays one path segment", async (t) => {
  const asked: string[] = []
  const directory = await directoryOf(t, ({ url, headers }, response) => {
    asked.push(`${url} ${headers.authorization}`)
    response.end('{"id": "a", "member": ["ann"]}')
  })
  const rosters = await Promise.all(['a/../b?', 'a/../b?', '..'].map((team) => directory.roster(team)))
  assert.deepEqual(asked, [`/api/teams/a%2F..%2Fb%3F Bearer ${TOKEN}`])
  assert.deepEqual(rosters[1], { members: new Map([['ann', false]]), gaps: [] })
  assert.match(rosters[2]?.gaps.join() ?? '', /no name of a team/)
})

const NONSENSE: readonly (readonly [string, RequestListener, RegExp])[] = [
  ['an error that repeats the token', (_, out) => out.writeHead(401).end(`bad ${TOKEN}`), /status 401: "bad \*\*\*"/],
  ['a redirect', (_, out) => out.writeHead(302, { location: '/login' }).end(), /status 302/],
  ['404', (_, out) => out.writeHead(404).end(), /status 404/],
  ['a web page', (_, out) => out.end('<html>'), /expected JSON .* got "<html>"/],
  ['an object without members', (_, out) => out.end('{"member": null}'), /expected JSON/],
  ['members that are not all strings', (_, out) => out.end('{"member": ["ann", {"id": 1}]}'), /expected JSON/],
  ['1,001 members', (_, out) => out.end(JSON.stringify(Array(1001).fill('a'))), /at most 1000/],
  [
    '2 2 MiB of JSON',
    (_, out) => out.end(JSON.stringify({ member: ['ann'], id: 'x'.repeat(2 ** 21) })),
    /large|longer|bytes/,
  ],
  ['a closed connection', ({ socket }) => socket.destroy(), /team a: ./],
  ['an answer that never ends', (_, out) => out.write('{"member": ['), /timed out/],
]

for (const [what, listener, reason] of NONSENSE)
  test(`if the Teams API answers with ${what}, the list of team members counts as incomplete, not as empty`, async (t) => {
    const { members, gaps } = await (await directoryOf(t, listener)).roster('a')
    assert.equal(members.size, 0)
    assert.match(gaps.join(), reason)
  })

test("unreadable PostgresTeam objects make the list of members incomplete, and the members of the cluster's own team are still known", async (t) => {
  const directory = await directoryOf(t, (_, out) => out.end('["ann"]'), { enable_postgres_team_crd: true })
  assert.deepEqual(await directory.roster('a'), {
    members: new Map([['ann', false]]),
    gaps: ['PostgresTeams cannot be listed: there is no kind PostgresTeam'],
  })
})
