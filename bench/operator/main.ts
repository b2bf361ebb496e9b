import { loadavg } from 'node:os'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { brokenFleet, grow } from './broken-fleet.ts'
import { fleet } from './fleet.ts'
import { kills } from './kills.ts'
import { manifests } from './manifests.ts'
import { rollouts } from './rollouts.ts'

const USAGE = `usage: npm run bench -- operator-campaign CAMPAIGN

  rollouts            a cluster of three: time until it takes writes; errors of pgbench at a restart, a new image, a drain (root)
  kills [50]          the operator is killed so often while it carries out changes (root)
  fleet [1000]        so many clusters on one API server, with simulated agents: cost, and how soon a change arrives
  broken-fleet [1000] [DIRECTORY]
                      the same while every tenth cluster is broken; DIRECTORY keeps the clusters for the next run
  grow SIZE DIRECTORY only creates the clusters that DIRECTORY lacks
  manifests FILE...   what the API server and the operator say to these manifests
`

function say(line: string): void {
  process.stdout.write(`${line} (load ${loadavg()[0]?.toFixed(1)})\n`)
}

async function main([name = '', ...args]: readonly string[]): Promise<number> {
  const campaign = new Map([
    ['rollouts', () => rollouts(say)],
    ['kills', () => kills(Number(args[0] ?? 50), say)],
    ['fleet', () => fleet(Number(args[0] ?? 1000), say)],
    ['broken-fleet', () => brokenFleet(Number(args[0] ?? 1000), args[1], say)],
    ['grow', () => grow(Number(args[0] ?? 1000), args[1], say)],
    ['manifests', () => manifests(args, say)],
  ]).get(name)
  if (!campaign) process.stdout.write(USAGE)
  await campaign?.()
  return campaign || name === '--help' ? 0 : 2
}

main(process.argv.slice(2)).then(
  (code) => exitAfterOutput(code),
  (error: unknown) => {
    process.stderr.write(`operator-campaign: ${String(error)}\n`)
    exitAfterOutput(1)
  },
)
