import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Report } from '../../src/ctl/drill/report.ts'
import type { Cluster } from '../harness/cluster.ts'
import { type Member, SUPERUSER } from '../harness/member.ts'
import { serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'

const LIMIT_MS = 120_000

export interface RunningDrill {
  /** Waits until the drill's progress output matches. */
  says(words: RegExp): Promise<void>
  /** Signals its whole process group, as a terminal does. */
  pressCtrlC(): void
  ended(): Promise<{ readonly code: number | null; readonly report: Report }>
}

/**
 * Starts `matriarchctl drill --json` with the configuration of a member. `ended` asserts that its output does not contain the superuser's password.
 */
export function startDrill(cluster: Cluster, on: Member, args: readonly string[]): RunningDrill {
  const user = serverUser()
  const child = spawn(cluster.programs.ctl, ['-c', on.configFile, 'drill', '--force', '--json', ...args], {
    cwd: cluster.folder,
    env: { ...process.env, MATRIARCH_NODE: cluster.programs.node, HOME: cluster.folder },
    detached: true,
    signal: cluster.ended,
    killSignal: 'SIGKILL',
    ...(user ? { uid: user.uid, gid: user.gid } : {}),
  })
  let [out, err] = ['', '']
  child.stdout.on('data', (chunk: Buffer) => (out += chunk.toString()))
  child.stderr.on('data', (chunk: Buffer) => (err += chunk.toString()))
  const closed = once(child, 'close').catch(() => [])
  return {
    says: async (words) => {
      await until(`the drill says ${words}`, LIMIT_MS, () => words.test(err) || child.exitCode !== null)
      assert.match(err, words)
    },
    pressCtrlC: () => void process.kill(-(child.pid ?? assert.fail()), 'SIGINT'),
    ended: async () => {
      await closed
      assert.ok(!(out + err).includes(SUPERUSER.password))
      assert.match(out, /^\{/, err)
      return { code: child.exitCode, report: JSON.parse(out) as Report }
    },
  }
}

/** The drill's tables on a server, with their schema. */
export async function drillTables(member: Member): Promise<readonly string[]> {
  const rows = await member.sql(
    "SELECT 'public.' || tablename AS name FROM pg_tables WHERE tablename LIKE 'matriarch_drill%'",
  )
  return rows.map(({ name }) => String(name))
}
