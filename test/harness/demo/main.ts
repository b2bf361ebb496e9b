import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../../src/system/exit.ts'
import type { Cluster } from '../cluster.ts'
import type { StoreKind } from '../store.ts'
import { type NewerPostgres, newerPostgres } from '../upgrade/installation.ts'
import { NewVersion } from '../upgrade/new-version.ts'
import { prepareHerd } from './herd.ts'
import { live } from './live.ts'
import { bad, say } from './screen.ts'
import { tour } from './tour.ts'
import { unnoticed } from './unnoticed.ts'
import { upgradeAndBack } from './upgrade.ts'

const USAGE = `usage: ./demo              three servers and their agents, until Ctrl-C
       ./demo --failover   a guided tour: the primary's host is lost, comes back, and a switchover
       ./demo --switchover an application works through a PgBouncer while the primary moves, and sees no error
       ./demo --upgrade    an application moves to a new major version of PostgreSQL and back, and sees no error
       --dcs raft|etcd3    where the agents keep the leader lock: among themselves (default), or in an etcd
       --keep              leave data and logs behind at the end
`
/** The DCS types whose programs `./demo` can install. */
const DEMO_STORES: readonly StoreKind[] = ['etcd3', 'raft']
const BEFORE_UPGRADE = {
  timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
  members: ['pg1', 'pg2'],
  dcs: { postgresql: { parameters: { wal_level: 'logical' } } },
}
const STOP_LIMIT_MS = 15_000

async function main(): Promise<number> {
  const { values: options } = parseArgs({
    options: {
      failover: { type: 'boolean', default: false },
      switchover: { type: 'boolean', default: false },
      upgrade: { type: 'boolean', default: false },
      dcs: { type: 'string' },
      keep: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h', default: false },
    },
  })
  if (options.help) {
    process.stdout.write(USAGE)
    return 0
  }
  const store = storeNamed(options.dcs ?? (options.upgrade ? 'etcd3' : 'raft'))
  const target = options.upgrade ? upgradeTarget(store) : null
  const ended = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => ended.abort())
  // The terminal may be gone (its window closed, the connection lost): writing to it fails from then on, and what was
  // started has to be ended all the same.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => ended.abort())

  const cluster = await prepareHerd(store, target ? BEFORE_UPGRADE : {})
  const newer = target && new NewVersion(cluster, target.binDir, target.major)
  let keep = options.keep
  try {
    const show = newer
      ? () => upgradeAndBack(cluster, newer)
      : options.switchover
        ? unnoticed
        : options.failover
          ? tour
          : null
    const done = show ? show(cluster) : live(cluster, ended.signal).then(() => true)
    const fine = await Promise.race([done, interrupted(ended.signal)])
    if (!fine) keep = true
    return fine ? 0 : 1
  } catch (error) {
    keep = true
    bad(error instanceof Error ? error.message : String(error))
    return 1
  } finally {
    await newer?.destroy()
    await end(cluster, { keep })
  }
}

function upgradeTarget(store: StoreKind): NewerPostgres {
  if (store !== 'etcd3') throw new Error('--upgrade needs --dcs etcd3: two clusters share the DCS')
  say('Looking for a newer PostgreSQL; if none is installed, one is unpacked below .build/ ...')
  return newerPostgres()
}

function storeNamed(name: string): StoreKind {
  const kind = DEMO_STORES.find((one) => one === name)
  if (!kind) throw new Error(`--dcs ${name}: choose one of ${DEMO_STORES.join(', ')}`)
  return kind
}

/** Stops the cluster cleanly. A second Ctrl-C kills it at once. */
async function end(cluster: Cluster, options: { readonly keep: boolean }): Promise<void> {
  say()
  say('Ending everything that was started ...')
  const again = new Promise<void>((resolve) => process.once('SIGINT', () => resolve()))
  await Promise.race([cluster.stop(STOP_LIMIT_MS), again])
  if (options.keep) {
    await cluster.kill()
    say(`Data and logs are in ${cluster.folder}`)
  } else {
    await cluster.destroy()
    say('Nothing is left behind.')
  }
}

function interrupted(signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(true)
    signal.addEventListener('abort', () => resolve(true))
  })
}

main().then(
  (code) => exitAfterOutput(code),
  (error: unknown) => {
    process.stderr.write(`demo: ${error instanceof Error ? error.message : String(error)}\n`)
    exitAfterOutput(1)
  },
)
