import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { beAttacker } from './attackers.ts'
import { runSiege } from './run.ts'
import { judge, type Observations } from './verdict.ts'

const USAGE = `Runs two members with clients that write, while an unprivileged user of the same host and a client without a password
attack them, and checks that nothing came of it: no failover, no row lost, no password read, health checks answered.

  npm run lab -- siege --minutes 10 --seed 1
      --minutes N    how long (default 1)
      --seed TEXT    decides which attacks come when (default: a new one)
      --quiet        only the result
      --untimed      slow health checks are reported but do not fail the run; unanswered ones still do

Exit code: 0 the cluster held, 1 it did not, 2 wrong usage, 3 not run as root, which it needs to become another user.
`

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '1' },
      seed: { type: 'string', default: String(Date.now() % 1_000_000) },
      quiet: { type: 'boolean', default: false },
      untimed: { type: 'boolean', default: false },
      attacker: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (values.attacker) {
    await beAttacker()
    return 0
  }
  const minutes = Number(values.minutes)
  if (values.help || !(minutes > 0)) {
    say(USAGE)
    return values.help ? 0 : 2
  }
  if (process.getuid?.() !== 0) {
    say('siege: left out: only root can become the user that attacks')
    return 3
  }
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => stop.abort())
  const seen = await runSiege({
    checkout: join(import.meta.dirname, '..', '..'),
    program: import.meta.filename,
    seed: values.seed,
    lengthMs: minutes * 60_000,
    signal: stop.signal,
    say: values.quiet ? () => undefined : say,
  })
  const complaints = judge(seen, { untimed: values.untimed })
  say(summaryOf(seen))
  say(complaints.length === 0 ? 'the cluster held' : `the cluster did not hold:\n  ${complaints.join('\n  ')}`)
  return complaints.length === 0 ? 0 : 1
}

function summaryOf({ acknowledged, lost, longestGapMs, healthChecksMs, agentMb }: Observations): string {
  const times = healthChecksMs.map((ms) => ms ?? Number.POSITIVE_INFINITY).sort((a, b) => a - b)
  const share = (part: number): string => (times[Math.floor((times.length - 1) * part)] ?? 0).toFixed(1)
  return (
    `${acknowledged} writes acknowledged, ${lost} lost; longest time without one ${(longestGapMs / 1000).toFixed(1)} s, restarts ` +
    `by the operator included; ${times.length} health checks: median ${share(0.5)} ms, p99 ${share(0.99)} ms, longest ${share(1)} ms; ` +
    `at most ${Math.round(agentMb)} MB for an agent`
  )
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

main().then(
  (code) => {
    process.exitCode = code
  },
  (error: unknown) => {
    process.stderr.write(`siege: ${error instanceof Error ? error.message : String(error)}\n`)
    process.exitCode = 1
  },
)
