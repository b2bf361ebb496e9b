// Restores by hand that the member's own agent does not see. Only Matriarch guarantees these outcomes, so they are not tested with Patroni.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { prepareSlowRestore } from '../restores.ts'
import { eventually, sql } from '../rows.ts'
import { append, type Runbook } from '../site.ts'
import { testRunbooks } from '../suite.ts'

const betweenTwoCycles: Runbook = {
  name: 'restore-between-cycles',
  title:
    "when the primary's data are replaced by a restore between two cycles of its agent, the agent lets the recovery replay the whole archive",
  async steps(site, roles) {
    // After this switchover the primary's agent holds a lock that it has won in an election.
    const { primary, standby } = await site.switchover(roles)
    // The lock must not expire while the primary's data are being replaced, even on a slow machine.
    await site.request(primary, 'PATCH', '/config', { ttl: 300 })
    const restore = await prepareSlowRestore(site, primary)
    await site.setPause(true)
    await site.letAgentAct(primary)
    primary.signalAgent('SIGSTOP')
    await site.pgCtl(standby, 'stop')
    await site.setAside(standby)
    // Without hot standby the server cannot tell the agent that it is in recovery, just as before it reaches consistency.
    await restore.begin({ hot_standby: 'off' })
    assert.equal(await site.lockOwner(), primary.name)
    primary.signalAgent('SIGCONT')
    await eventually('the agent has released the lock', async () => (await site.lockOwner()) === null)
    await site.request(standby, 'PATCH', '/config', { postgresql: { parameters: { work_mem: '5MB' } } })
    await site.letAgentAct(primary)
    await restore.finish(2000)

    await site.leads(primary)
    await site.setPause(false)
    await site.assertLeadsWith(primary, 2000)
  },
}

const withoutAgent = (signal: 'recovery' | 'standby'): Runbook => ({
  name: `restore-without-agent-${signal}`,
  title: `if the cluster is resumed while the primary's agent is stopped and its server does a PITR with ${signal}.signal, the standby is not promoted`,
  async steps(site, { primary, standby }) {
    const restore = await prepareSlowRestore(site, primary)
    // With both signal files present, PostgreSQL obeys standby.signal and ignores recovery.signal.
    if (signal === 'standby') append(join(site.path('backup'), 'standby.signal'), '')
    await site.setPause(true)
    await site.letAgentAct(primary)
    await site.stopAgents(primary)
    await restore.begin({ recovery_target_name: 'wanted', recovery_target_action: 'promote' })
    await site.setPause(false)
    const waits = `${primary.name} is in a recovery by hand without an agent`
    await eventually('the standby says why it waits', async () => standby.logSince().includes(waits))
    await restore.finish(1500)
    await site.letAgentAct(standby)
    assert.deepEqual(await sql(standby, 'SELECT pg_is_in_recovery() AS r'), { r: true })
    assert.equal(await site.lockOwner(), null)

    await primary.start()
    await site.assertLeadsWith(primary, 1500)
  },
})

testRunbooks('synchronous', [betweenTwoCycles, withoutAgent('recovery'), withoutAgent('standby')])
