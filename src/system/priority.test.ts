import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { getPriority } from 'node:os'
import { test } from 'node:test'

/** Prints the nice values of an agent's threads, and of what it starts. The script forks before the agent lowers it. */
const AGENT = `
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdir } from 'node:fs/promises'
import { getPriority } from 'node:os'
const priority = await import(${JSON.stringify(import.meta.url.replace('.test.', '.'))})
priority.takePriority(JSON.parse(process.argv[1]))
const [server, backup] = [0, 1].map(() => priority.spawnBelowAgent('cat', [], {}).pid)
priority.lowerToBackground(backup)
const script = spawn('sh', ['-c', 'exec 3<&0; cat <&3 & echo $!; wait'])
const forked = Number(await once(script.stdout, 'data'))
priority.lowerChild(script.pid)
const threads = [...new Set((await readdir('/proc/self/task')).map((id) => getPriority(Number(id))))]
const nice = Object.entries({ guard: spawn('cat').pid, server, forked, backup }).map(([name, pid]) => [name, getPriority(pid)])
console.log(JSON.stringify({ threads, ...Object.fromEntries(nice), outranks: priority.outranks(server) }))
process.exit()`

const START = getPriority()
const WITHOUT_RIGHTS = [
  'prlimit',
  '--nice=0',
  ...(process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-sys_nice'] : []),
]

function ranks(launcher: readonly string[], fallbackNice: number | null): unknown {
  const argv = [...launcher, process.execPath, '--input-type=module', '-e', AGENT, String(fallbackNice)]
  return JSON.parse(execFileSync('env', argv, { encoding: 'utf8' }))
}

test('an agent with the right raises all its threads and its guards, and its other children keep the nice value of its start', {
  skip: spawnSync('nice', ['-n', String(-15 - START), 'true']).stderr.length > 0 && 'raising a priority needs root',
}, () => {
  assert.deepEqual(ranks(['nice', '-n', String(-5 - START)], 15), {
    threads: [-15],
    guard: -15,
    server: -5,
    forked: -5,
    backup: 10,
    outranks: true,
  })
})

test('an agent without the right lowers its children to the given nice value, but not its guards', () => {
  assert.deepEqual(ranks(WITHOUT_RIGHTS, 19), {
    threads: [START],
    guard: START,
    server: 19,
    forked: 19,
    backup: 19,
    outranks: START < 19,
  })
})

test('an agent with neither the right nor a nice value for its children lowers only its backups', () => {
  assert.deepEqual(ranks(WITHOUT_RIGHTS, null), {
    threads: [START],
    guard: START,
    server: START,
    forked: START,
    backup: Math.max(START, 10),
    outranks: false,
  })
})
