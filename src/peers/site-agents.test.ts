import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type JsonObject, printJson } from '../cluster/text/json.ts'
import type { Budget } from '../ports/clock.ts'
import { askSiteAgent } from './site-agents.ts'

async function kindBeside(problems: readonly JsonObject[]): Promise<unknown> {
  const member = { database_system_identifier: '7', role: 'replica', problems: [...problems] }
  const config = { site_promotion: { number: 5, kind: 'production' } }
  const ask: Parameters<typeof askSiteAgent>[0] = async (_url, { endpoint }) => ({
    kind: 'answered',
    status: 200,
    body: printJson(endpoint === 'config' ? config : member),
  })
  return (await askSiteAgent(ask, 'http://west1:8008/patroni', {} as Budget))?.kind
}

test('a site that knows that it was replaced no longer counts as production, so that two sites do not keep each other closed', async () => {
  assert.equal(await kindBeside([]), 'production')
  assert.equal(await kindBeside([{ code: 'site_held', text: 'its partner does not answer' }]), 'production')
  assert.equal(await kindBeside([{ code: 'site_replaced', text: 'its partner was promoted' }]), null)
})
