// What an agent costs a server that has many databases and connections.
import type { Member } from '../../test/harness/member.ts'
import { cpuMsWithChildren, processTitle, processTree } from '../../test/harness/processes.ts'
import { Session } from '../../test/harness/sql.ts'
import { sleep } from '../../test/harness/wait.ts'
import { HEAL_MS } from '../bench.ts'
import type { Figures } from '../run.ts'
import { expect, psql } from './programs.ts'
import type { StagePlan } from './stage.ts'
import type { Turn } from './task.ts'

export const CROWD = { databases: 100, connections: 500 }
const ROUNDS = 7
/** In each window, which has at most one request. */
const CYCLES = 2

export const CROWDED: Omit<StagePlan, 'agent'> = {
  members: 2,
  isEmpty: true,
  conditions: { dcs: 'etcd3', timing: { ttl: 30, loopWait: 1, retryTimeout: 10 } },
  parameters: { max_connections: CROWD.connections + 100, autovacuum: 'off', fsync: 'off', shared_buffers: '128MB' },
}

/** The CPU time is that of the agent, its sessions and the postmaster. */
export async function monitor({ stage, primary, measure }: Turn): Promise<void> {
  const databases = Array.from({ length: CROWD.databases }, (_, i) => `tenant${i}`)
  await psql(
    primary.dataDir,
    'postgres',
    ...databases.flatMap((name) => [`DROP DATABASE IF EXISTS ${name}`, `CREATE DATABASE ${name}`]),
    'CHECKPOINT',
  )
  const sessions: Session[] = []
  try {
    for (let i = 0; i < CROWD.connections; i++)
      sessions.push(await Session.open({ ...primary.server, database: databases[i % databases.length] ?? '' }, HEAL_MS))
    await stage.settle()
    await measure('agent', () => cpuFigures(primary))
  } finally {
    for (const session of sessions) session.destroy()
  }
}

/**
 * The three kinds of window take turns, so that a change of the machine's load affects them alike. That also keeps scrapes six seconds apart: more
 * frequent ones would count as an open dashboard, for which the agent polls the DCS.
 */
async function cpuFigures(primary: Member): Promise<Figures> {
  const roots = [primary.agentPid, primary.postmasterPid()].filter((pid) => pid !== null)
  const pids = [...new Set(roots.flatMap(processTree))].filter(
    (pid) => !/^postgres: .*(tenant|writer)/.test(processTitle(pid)),
  )
  const total = (): number => pids.reduce((sum, pid) => sum + cpuMsWithChildren(pid), 0)
  const cpuMsOfWindow = async (path: string | null): Promise<number> => {
    const before = total()
    const [answer] = await Promise.all([path === null ? null : primary.rest('GET', path), sleep(CYCLES * 1000)])
    if (path !== null) expect(`the status of ${path}`, String(answer?.status), '200')
    return total() - before
  }
  const rounds: Record<'idle' | 'metrics' | 'cluster', number>[] = []
  for (let i = 0; i < ROUNDS; i++)
    rounds.push({
      idle: await cpuMsOfWindow(null),
      metrics: await cpuMsOfWindow('/metrics'),
      cluster: await cpuMsOfWindow('/cluster'),
    })
  const idleMs = secondLowest(rounds.map(({ idle }) => idle))
  return {
    cycleCpuMs: idleMs / CYCLES,
    metricsCpuMs: secondLowest(rounds.map(({ metrics }) => metrics)) - idleMs,
    clusterCpuMs: secondLowest(rounds.map(({ cluster }) => cluster)) - idleMs,
  }
}

/** This leaves out an agent's less frequent work. A median would not, because the test logins and test connections fall into up to half of the windows. */
function secondLowest(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[1] ?? Number.NaN
}
