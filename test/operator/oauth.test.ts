// Team members log in to PostgreSQL 18 with psql's device flow.
import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { type ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { kubectl, startOperatorLab } from '../harness/operator/operator-lab.ts'
import { withPostgres } from '../harness/pods/image.ts'
import { postgresOf } from '../harness/upgrade/installation.ts'
import { behaviour, create, eventually, otherThan, place, shows, useOperator } from './installation.ts'
import { compileValidator, type IdentityProvider, startIdentityProvider } from './oauth-parts.ts'

const TEAMS_SYNCED = '.status.conditions[?(@.type=="TeamsSynced")]'
const modules = mkdtempSync(join(tmpdir(), 'matriarch-validator-'))
let provider: IdentityProvider
let shop: ManagedCluster

useOperator({
  start: async () => {
    chmodSync(modules, 0o755)
    compileValidator(join(modules, 'test_validator.so'))
    const postgres = postgresOf('18')
    provider = await startIdentityProvider()
    const settings = {
      enable_postgres_team_crd: 'true',
      oauth_validator_library: '/opt/modules/test_validator',
      oauth_issuer: provider.issuer,
      oauth_scope: 'openid postgres',
    }
    return startOperatorLab(settings, (image) =>
      withPostgres({ ...image, folders: { ...image.folders, '/opt/modules': modules } }, postgres),
    )
  },
  prepare: () => {
    const spec = { additionalMembers: { shop: ['ann', 'bob'] } }
    const team = { apiVersion: 'acid.zalan.do/v1', kind: 'PostgresTeam', metadata: { name: 'shop' }, spec }
    return kubectl(place.lab.api, ['apply', '-f', '-'], JSON.stringify(team))
  },
})

after(() => {
  provider?.close()
  rmSync(modules, { recursive: true })
})

async function onlyOwnTokensLogIn(primary: string): Promise<void> {
  for (const [service, pod] of Object.entries({ shop: primary, 'shop-repl': otherThan(primary) })) {
    await shows(`endpoints/${service}`, '.subsets[*].addresses[*].targetRef.name', pod)
    const [host = ''] = await shop.addresses(service)
    await eventually('ann logs in', async () => (await provider.logIn(host, 'ann', 'signed.ann')) === 'oauth:ann')
    for (const token of ['forged.ann', 'signed.bob'])
      await assert.rejects(provider.logIn(host, 'ann', token), /OAuth bearer authentication failed for user "ann"/)
    await assert.rejects(provider.logIn(host, 'app', 'signed.app'), /no password supplied/)
  }
}

behaviour('a validator that the image lacks is named in the status, and the cluster runs', async () => {
  shop = await create('shop', {
    teamId: 'shop',
    postgresql: { version: '18', parameters: { shared_buffers: '16MB', 'test_validator.secret': 'signed.' } },
    users: { app: [] },
    env: [{ name: 'OAUTH_VALIDATOR', value: 'misspelt' }],
  })
  await shop.settled()
  await shows('pg/shop', '.status.reason', /team members cannot log in: OAUTH_VALIDATOR: .*\/18\/lib\/misspelt.so/)
  await shows('pg/shop', `${TEAMS_SYNCED}.status`, 'False')
})

behaviour('a team member logs in to the primary and a replica with their own token, and with no other', async () => {
  await shop.change({ env: null, numberOfInstances: 2 })
  await shows('pg/shop', `${TEAMS_SYNCED}.status`, 'True')
  await onlyOwnTokensLogIn(await shop.settled())
  assert.deepEqual([...provider.scopes], ['openid postgres'])
})
