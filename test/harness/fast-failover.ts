import type { Cluster } from './cluster.ts'
import type { Member } from './member.ts'
import { until } from './wait.ts'

/** Waits until the primary has armed fast failover with every other running member as a voter. @returns the primary */
export async function armedPrimary(cluster: Cluster, limitMs: number): Promise<Member> {
  const primary = await cluster.healthy(limitMs)
  const voters = cluster.members.filter((one) => one.isRunning && one !== primary).map(({ name }) => name)
  const armed = `Fast failover is armed, voters: ${voters.sort().join(', ')}`
  await until(
    armed,
    limitMs,
    () =>
      primary
        .logSince()
        .match(/Fast failover is .*/g)
        ?.at(-1) === armed,
  )
  return primary
}
