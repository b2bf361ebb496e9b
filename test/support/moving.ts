import assert from 'node:assert/strict'
import type { Cluster } from '../harness/cluster.ts'
import { reigns } from '../harness/ledger.ts'
import type { Member } from '../harness/member.ts'
import type { Program } from '../harness/processes.ts'
import { until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { assertNothingLost, timeline } from './looks.ts'
import type { Runbook } from './runbook.ts'
import { writesGoOn } from './writing.ts'

export const MOVE_MS = 60_000

export function replicasOf(cluster: Cluster, primary: Member): readonly Member[] {
  return cluster.members.filter((member) => member !== primary)
}

/** Asserts that a change of the DCS interrupts no client, restarts no server, keeps the primary, and loses no row. */
export async function unnoticed(
  cluster: Cluster,
  move: (primary: Member, writes: () => Promise<unknown>) => Promise<void>,
): Promise<void> {
  const primary = await cluster.healthy(MOVE_MS)
  const state = async () => ({
    servers: cluster.members.map((member) => member.postmasterPid()),
    timeline: await timeline(primary),
  })
  const before = await state()
  const writer = await Writer.start(cluster)
  try {
    await writesGoOn(writer, MOVE_MS)
    await move(primary, () => writesGoOn(writer, MOVE_MS))
    assert.equal(await cluster.healthy(MOVE_MS), primary)
    await writesGoOn(writer, MOVE_MS)
    await writer.stop()
    assert.deepEqual(writer.interruptions, [])
    assert.deepEqual(reigns(writer.acknowledged, 0), [primary.name])
    assert.deepEqual(await state(), before)
    assertNothingLost(await writer.account())
  } finally {
    await writer.stop()
  }
}

/**
 * Starts the agents, the primary's first.
 * @param steps names steps of the runbook. `start` starts an agent. `quorum`, if given, runs on the replicas beforehand, to give the Raft group its
 * majority
 */
export async function startInOrder(
  cluster: Cluster,
  runbook: Runbook,
  primary: Member,
  steps: { readonly quorum: string | null; readonly start: string },
): Promise<void> {
  const replicas = replicasOf(cluster, primary)
  const controllers = new Map<Member, Program>()
  try {
    if (steps.quorum) for (const member of replicas) controllers.set(member, await runbook.begin(steps.quorum, member))
    await runbook.do(steps.start, primary)
    await listed(cluster, primary, 'leader')
    for (const member of replicas) {
      const controller = controllers.get(member)
      controller?.signal('SIGINT')
      if (controller) assert.deepEqual(await controller.ended, { code: 0, signal: null })
      await runbook.do(steps.start, member)
      await listed(cluster, member, 'replica|standby')
    }
  } finally {
    for (const controller of controllers.values()) controller.signal('SIGKILL')
  }
}

function listed(cluster: Cluster, { name }: Member, role: string): Promise<unknown> {
  return until(`${name} is listed as ${role}`, MOVE_MS, async () =>
    (await cluster.rows()).some(
      (row) => row.name === name && new RegExp(role).test(row.role) && /running|streaming/.test(row.state),
    ),
  )
}
