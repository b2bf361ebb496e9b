import { readdirSync, readlinkSync } from 'node:fs'
import type { Cluster } from './cluster.ts'
import type { Member } from './member.ts'
import { sleep, until } from './wait.ts'

/** Waits until the primary has armed fast failover with every other running member as a voter. @returns the primary */
export async function armedPrimary(cluster: Cluster, limitMs: number): Promise<Member> {
  const primary = await cluster.healthy(limitMs)
  const voters = cluster.members.filter((one) => one.isRunning && one !== primary).map(({ name }) => name)
  const armed = `Fast failover is active, voters: ${voters.sort().join(', ')}`
  await until(
    armed,
    limitMs,
    () =>
      primary
        .logSince()
        .match(/Fast failover is .*/g)
        ?.at(-1)
        // Release 5.6 says "armed".
        ?.replace('is armed', 'is active')
        ?.replace(/ and the witness at .*| \(fast_failover_agent_grace .*/, '') === armed,
  )
  return primary
}

/** The agent has the file of its peer lease open for as long as it is armed. */
export function isArmed({ agentPid }: Member): boolean {
  const open = `/proc/${agentPid}/fd`
  // The process, or one of its descriptors, may be gone by the time that it is read.
  const unlessGone = <T>(read: () => T): T | null => {
    try {
      return read()
    } catch {
      return null
    }
  }
  const descriptors = unlessGone(() => readdirSync(open)) ?? []
  return descriptors.some((fd) => unlessGone(() => readlinkSync(`${open}/${fd}`))?.includes('.lease.peer'))
}

/**
 * Replaces the agent as packaging/after-upgrade and systemd do.
 * Like the script, it leaves an agent running that does not disarm within 15 s.
 */
export async function replaceAgent(member: Member, restartMs = 1000): Promise<void> {
  member.signalAgent('SIGURG')
  for (let tries = 1; await sleep(1000).then(() => isArmed(member)); tries++) if (tries === 15) return
  member.signalAgent('SIGKILL')
  await member.agentEnd()
  await sleep(restartMs)
  await member.start()
}
