// What an agent costs a server that has many databases and connections.
import { processTree, resourceUse } from '../../test/harness/processes.ts'
import { Session } from '../../test/harness/sql.ts'
import { sleep } from '../../test/harness/wait.ts'
import { HEAL_MS } from '../bench.ts'
import { expect, psql } from './programs.ts'
import type { StagePlan } from './stage.ts'
import type { Turn } from './task.ts'

export const CROWD = { databases: 100, connections: 500 }
const CYCLES = 15
const REQUESTS = 100

export const CROWDED: Omit<StagePlan, 'agent'> = {
  members: 2,
  isEmpty: true,
  conditions: { dcs: 'etcd3', timing: { ttl: 30, loopWait: 1, retryTimeout: 10 } },
  parameters: { max_connections: CROWD.connections + 100, autovacuum: 'off', fsync: 'off', shared_buffers: '128MB' },
}

/** The CPU time is that of the agent and the whole server, which does nothing else. */
export async function monitor({ stage, primary, measure }: Turn): Promise<void> {
  const databases = Array.from({ length: CROWD.databases }, (_, i) => `tenant${i}`)
  await psql(
    primary.dataDir,
    'postgres',
    ...databases.flatMap((name) => [`DROP DATABASE IF EXISTS ${name}`, `CREATE DATABASE ${name}`]),
    'CHECKPOINT',
  )
  const sessions: Session[] = []
  const cpuMs = (): number => {
    const pids = new Set(
      [primary.agentPid, primary.postmasterPid()].flatMap((pid) => (pid === null ? [] : processTree(pid))),
    )
    return [...pids].map(resourceUse).reduce((sum, use) => sum + use.cpuMs + use.reapedCpuMs, 0)
  }
  const during = async (
    work: () => Promise<unknown>,
  ): Promise<{ readonly usedMs: number; readonly seconds: number }> => {
    const [before, startedAt] = [cpuMs(), performance.now()]
    await work()
    const seconds = (performance.now() - startedAt) / 1000
    return { usedMs: cpuMs() - before, seconds }
  }
  try {
    for (let i = 0; i < CROWD.connections; i++)
      sessions.push(await Session.open({ ...primary.server, database: databases[i % databases.length] ?? '' }, HEAL_MS))
    await stage.settle()
    await measure('agent', async () => {
      const cycleCpuMs = (await during(() => sleep(CYCLES * 1000))).usedMs / CYCLES
      const cpuMsOf = async (path: string): Promise<number> => {
        const { usedMs, seconds } = await during(async () => {
          for (let i = 0; i < REQUESTS; i++)
            expect(`the status of ${path}`, String((await primary.rest('GET', path))?.status), '200')
        })
        return (usedMs - seconds * cycleCpuMs) / REQUESTS
      }
      return { cycleCpuMs, metricsCpuMs: await cpuMsOf('/metrics'), clusterCpuMs: await cpuMsOf('/cluster') }
    })
  } finally {
    for (const session of sessions) session.destroy()
  }
}
