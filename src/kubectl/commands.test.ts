import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SWITCHOVER_ANSWER, type SwitchoverAnswer } from '../operator/core/steps/switchover-request.ts'
import { promoteMember } from './commands.ts'
import type { Kubectl } from './kubectl.ts'

const UNKNOWN = { isDone: false, text: 'Switchover status unknown after 2 seconds', isUnknown: true }

/**
 * Runs `promote` for shop-1. The operator gives `answer`, and successive reads of the cluster's status name each of `leaders` as the primary.
 * @returns the last line of the output
 */
async function promote(answer: SwitchoverAnswer, ...leaders: string[]): Promise<string | undefined> {
  const cluster = (currentPrimary: string) => ({
    metadata: { annotations: { [SWITCHOVER_ANSWER]: JSON.stringify(answer) } },
    status: { currentPrimary, instances: [{ name: 'shop-0' }, { name: 'shop-1' }, { name: 'shop-2' }] },
  })
  const kubectl = { get: async () => cluster('shop-0'), patch: async () => ({}), follow: () => leaders.map(cluster) }
  const said: string[] = []
  const invocation = { name: 'shop', nowMs: 0, say: (line: string) => said.push(line) }
  await promoteMember(
    { ...invocation, kubectl: kubectl as unknown as Kubectl, waiting: new AbortController().signal },
    'shop-1',
  )
  return said.at(-1)
}

test("if the old leader's pod ends before it reports the result, promote takes the result from the cluster's status", async () => {
  assert.equal(await promote(UNKNOWN, 'shop-0', '', 'shop-1'), 'shop-1 is the leader')
  await assert.rejects(promote(UNKNOWN, '', 'shop-2'), /shop-2 has become the leader instead of shop-1/)
  await assert.rejects(promote(UNKNOWN, 'shop-0', 'shop-0'), /status unknown after 2 seconds/)
})

test('if the switchover is refused, promote fails at once with the reason', async () => {
  await assert.rejects(promote({ isDone: false, text: 'shop-1 lags' }, 'shop-0', 'shop-1'), /shop-1 lags/)
})
