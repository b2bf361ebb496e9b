import { run } from '../test/harness/ctl.ts'
import { type Bench, HEAL_MS } from './bench.ts'
import type { Figures } from './run.ts'

const RUNS = 6

/**
 * Measures the CPU time of `matriarchctl list`, and of a Node.js that does nothing.
 * The fastest run is reported, because other work on the machine only adds time.
 */
export async function ctlList({ cluster }: Bench): Promise<Figures> {
  const { configFile } = await cluster.healthy(HEAL_MS)
  const leastCpuMs = async (...argv: readonly string[]): Promise<number> => {
    const args = ['-c', 'TIMEFORMAT="%U %S"; time "$0" "$@"', ...argv]
    const runs: number[] = []
    while (runs.length < RUNS) {
      const { code, stderr } = await run(cluster, '/bin/bash', args, { env: { LC_ALL: 'C' } })
      if (code !== 0) throw new Error(`${argv.join(' ')}: ${stderr}`)
      const [user, system] = stderr.trim().split(/\s/).slice(-2)
      runs.push(Math.round((Number(user) + Number(system)) * 1000))
    }
    return Math.min(...runs)
  }
  return {
    listCpuMs: await leastCpuMs(cluster.programs.ctl, '-c', configFile, 'list'),
    bareCpuMs: await leastCpuMs(cluster.programs.node, '-e', '0'),
  }
}
