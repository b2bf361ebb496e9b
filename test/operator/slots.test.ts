import assert from 'node:assert/strict'
import { agentAt } from '../../src/operator/observation.ts'
import { until } from '../harness/wait.ts'
import { textAt } from '../support/json-paths.ts'
import { answers, applyCluster, run, running, statusSays, story, useKubernetes } from './site.ts'

useKubernetes()

story(
  "if the leader's node is cordoned while the replica lacks a logical slot, the status says why the switchover waits, and names a command that carries it out",
  async () => {
    await run('helm install ours examples/operator/chart --set image=lab --wait')
    await applyCluster('orders', { numberOfInstances: 2 })
    const change = (spec: object): Promise<string> =>
      run('kubectl patch pg orders --type merge -p "$(cat)"', JSON.stringify({ spec }))
    await change({ postgresql: { parameters: { wal_level: 'logical' } } })
    const leader = await running('orders')
    const other = leader === 'orders-0' ? 'orders-1' : 'orders-0'
    await answers(leader, 'SHOW wal_level', 'logical')
    // The replica needs this function to copy a slot, so hiding it keeps the slot unready.
    await answers(leader, 'ALTER FUNCTION pg_read_binary_file(text) RENAME TO hidden', 'ALTER FUNCTION')
    await change({ patroni: { slots: { cdc: { type: 'logical', database: 'postgres', plugin: 'test_decoding' } } } })
    const ip = await run(`kubectl get pod ${leader} -o jsonpath={.status.podIP}`)
    const ca = await run("kubectl get secret orders.rest -o jsonpath='{.data.ca\\.crt}' | base64 -d")
    const agent = agentAt(ip, '', { ca, servername: 'orders-pods' })
    await until('the slot is recorded', 120_000, async () =>
      (await agent.cluster()).members.some(({ unready_slots: slots }) => slots?.includes('cdc')),
    )
    await run(`kubectl cordon $(kubectl get pod ${leader} -o jsonpath={.spec.nodeName})`)
    const reason = textAt(await statusSays('orders', 'reason', /ready for logical slot cdc/), 'status', 'reason')
    await assert.rejects(run(`kubectl matriarch promote orders ${other}`), /lacks logical slot cdc/)
    await run(reason.slice(reason.indexOf('kubectl matriarch promote')))
    await statusSays('orders', 'currentPrimary', new RegExp(other))
  },
)
