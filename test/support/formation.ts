import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { CountingClients } from '../harness/counting-clients.ts'
import { ctl } from '../harness/ctl.ts'
import type { Formation } from '../harness/formation.ts'
import { query } from '../harness/sql.ts'
import { withLogs } from './story.ts'

export const LIMIT_MS = 100_000

/** Starts the Citus formation, and creates the distributed table that the clients write to. */
export async function open(formation: Formation): Promise<void> {
  try {
    await formation.bootstrap(LIMIT_MS)
    await formation.knows([...formation.groups.keys()], LIMIT_MS)
    const address = await formation.coordinator(LIMIT_MS)
    await query(address, 'CREATE TABLE counted (id bigint PRIMARY KEY)')
    await query(address, `SELECT create_distributed_table('counted', 'id')`, [], LIMIT_MS)
  } catch (error) {
    throw withLogs(error, formation.cluster)
  }
}

/** A test on a formation; when it fails, the ends of the members' logs are part of the message. */
export function formationStory(
  title: string,
  formation: () => Formation,
  tell: (t: TestContext) => Promise<void>,
): void {
  test(title, { timeout: 6 * LIMIT_MS }, async (t) => {
    try {
      await tell(t)
    } catch (error) {
      throw withLogs(error, formation().cluster)
    }
  })
}

/** Clients of the coordinator commit rows on all workers during and after `work`. Asserts that no row is lost. */
export async function withClients(
  formation: Formation,
  work: (clients: CountingClients) => Promise<void>,
): Promise<CountingClients> {
  const clients = await CountingClients.start(await formation.coordinator(LIMIT_MS), ['keep', 'new', 'tx'])
  try {
    await work(clients)
    await clients.goOn(LIMIT_MS)
  } finally {
    await clients.stop()
  }
  assert.deepEqual(await clients.lost(), [])
  return clients
}

/** Switches a group over with `matriarchctl`, and waits for its new primary. */
export async function switchOver(formation: Formation, group: number): Promise<void> {
  const from = await formation.healthy(group, LIMIT_MS)
  await order(formation, 'switchover', 'shop', '--group', String(group), '--force')
  await formation.leader(group, LIMIT_MS, from)
}

export async function order(formation: Formation, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await ctl(formation.cluster, args)
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(2)} s`
