import { appendFileSync } from 'node:fs'
import { availableParallelism, loadavg } from 'node:os'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { postgresOf } from '../../test/harness/upgrade/installation.ts'
import { inPlace, toAndFro, verifyRows } from './campaign.ts'

const RESULTS = 'bench/results/upgrades.md'
const USAGE = `usage: npm run bench -- upgrades [options]     clients count their errors while a cluster of two members is upgraded
  --from 15 --to 17   the major versions
  --old-bin-dir PATH  another release of the old version: one that is younger than the new version may be refused
  --moves 100         moves to and fro between two clusters; 0: none
  --tables 0          more tables during these moves, each with a sequence
  --verify-rows 0     rows among which upgrade verify has to find one changed value; 0: none
  --megabytes 1024    size of the cluster that is upgraded in place; 0: none
  --save              add the results to ${RESULTS}
`

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      from: { type: 'string', default: '15' },
      to: { type: 'string', default: '17' },
      'old-bin-dir': { type: 'string' },
      moves: { type: 'string', default: '100' },
      tables: { type: 'string', default: '0' },
      'verify-rows': { type: 'string', default: '0' },
      megabytes: { type: 'string', default: '1024' },
      save: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  const { from, to, moves, megabytes, tables, 'verify-rows': rows } = values
  if (values.help || ![from, to, moves, megabytes, tables, rows].every((text) => /^\d+$/.test(text))) {
    process.stdout.write(USAGE)
    return values.help ? 0 : 2
  }
  process.env['PGBIN'] = values['old-bin-dir'] ?? postgresOf(from).binDir
  const newer = postgresOf(to)
  let isFine = true
  for (const [run, amount] of [
    [toAndFro, Number(moves)],
    [verifyRows, Number(rows)],
    [inPlace, Number(megabytes)],
  ] as const) {
    if (amount === 0) continue
    const { what, held, longest, transactions, errors, missing, areSumsEqual } = await run(
      newer,
      amount,
      Number(tables),
    )
    const load = `${loadavg()[1]?.toFixed(1)} on ${availableParallelism()} cores`
    const cells = {
      versions: `${from} to ${to}`,
      what,
      held,
      longest,
      transactions,
      errors: errors.length,
      missing,
      sums: areSumsEqual ? 'equal' : 'DIFFER',
      load,
    }
    for (const [name, value] of Object.entries(cells)) process.stdout.write(`${name.padEnd(14)}${value}\n`)
    process.stdout.write(`${errors.slice(0, 10).join('\n')}\n`)
    if (values.save) appendFileSync(RESULTS, `| ${Object.values(cells).join(' | ')} |\n`)
    isFine &&= errors.length === 0 && missing === 0 && areSumsEqual
  }
  return isFine ? 0 : 1
}

main().then(exitAfterOutput, (error: unknown) => {
  process.stderr.write(`upgrades: ${String(error)}\n`)
  exitAfterOutput(1)
})
