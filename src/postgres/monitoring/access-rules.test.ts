import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import { viewFromKeys } from '../../cluster/keys/view.ts'
import { withOtherAccessRules } from '../../cluster/reports/rehearsal.ts'
import type { PostgresqlConfig } from '../../config/types.ts'
import { accessRulesDigest } from './access-rules.ts'

const HOSTS = ['10.0.0.1', '10.0.0.2']
const stored = (text: string) => ({ text, version: version('1'), session: null })

/** Returns the members that differ from the first host, which leads, if each one admits these addresses. */
async function differing(admitted: (host: string) => readonly string[]): Promise<readonly string[]> {
  const members = HOSTS.map(async (host) => {
    const rows = admitted(host).map((address) => ({ type: 'host', databases: ['all'], users: ['all'], address }))
    const config = {
      superuser: { username: 'postgres' },
      replication: { username: 'r' },
      connectAddress: `${host}:5432`,
    }
    const digest = await accessRulesDigest(async () => ({ kind: 'rows', rows }), config as PostgresqlConfig)
    return [
      `members/${host}`,
      stored(JSON.stringify({ state: 'running', api_url: host, access_rules: digest })),
    ] as const
  })
  return withOtherAccessRules(viewFromKeys(new Map([['leader', stored('10.0.0.1')], ...(await Promise.all(members))])))
}

test('members agree if each admits all members, as init writes it, or only its own host', async () => {
  assert.deepEqual(await differing(() => HOSTS), [])
  assert.deepEqual(await differing((host) => [host]), [])
})

test('members differ if only one of them admits an application', async () => {
  for (const own of [(): readonly string[] => HOSTS, (host: string) => [host]])
    assert.deepEqual(await differing((host) => [...own(host), ...(host === HOSTS[0] ? ['10.0.1.9'] : [])]), [HOSTS[1]])
})
