import { parseArgs } from 'node:util'
import { forbidAmbientInputs } from '../engine/ambient.ts'
import { useLightAbortSignals } from '../engine/light-abort.ts'
import { UpgradeWorld, WORLD_MS } from './world.ts'

const HOUR_MS = 3_600_000
const { values } = parseArgs({ options: { hours: { type: 'string', default: '1000' }, seed: { type: 'string' } } })
const count = Math.ceil((Number(values.hours) * HOUR_MS) / WORLD_MS)
if (!(count > 0)) {
  process.stderr.write('usage: npm run lab -- sim-upgrade [--hours 1000 | --seed N]\n')
  process.exit(2)
}
const seeds = values.seed === undefined ? Array.from({ length: count }, (_, i) => String(i + 1)) : [values.seed]
forbidAmbientInputs()
useLightAbortSignals()
const total = { moves: 0, faults: 0, closedMs: 0, violations: 0 }
const kinds = new Set<string>()
for (const seed of seeds) {
  const { checks, faults } = await new UpgradeWorld(seed).run()
  total.moves += checks.moves
  total.faults += faults.length
  total.closedMs = Math.max(total.closedMs, checks.longestClosedMs)
  total.violations += checks.violations.size
  for (const fault of faults) kinds.add(fault)
  for (const violation of checks.violations)
    process.stdout.write(`seed ${seed}: ${violation}, after ${faults.slice(-3).join(', ')}\n`)
}
process.stdout.write(
  `${Math.floor((seeds.length * WORLD_MS) / HOUR_MS)} hours, ${total.moves} moves, ${total.faults} faults in ${kinds.size} pairs of fault and message, ` +
    `no side open for at most ${Math.ceil(total.closedMs)} ms, ${total.violations} violations\n`,
)
process.exitCode = total.violations === 0 ? 0 : 1
