import { randomBytes } from 'node:crypto'
import { Cluster, type ClusterOptions, type MemberRow } from '../cluster.ts'
import { type ConfigDocument, SUPERUSER } from '../member.ts'
import type { StoreKind } from '../store.ts'
import { until } from '../wait.ts'
import { chapter, good, say, seconds } from './screen.ts'

/**
 * These timers are short in case a host is lost before fast failover is active again.
 * A `ttl` below 20 needs the lease guard, which comes with the agent.
 */
export const TIMING = { ttl: 10, loopWait: 2, retryTimeout: 3 }
const START_LIMIT_MS = 60_000
const STORES: Readonly<Record<StoreKind, string>> = {
  raft: 'with the embedded Raft as the DCS',
  etcd3: 'one etcd',
  etcd: 'one etcd, by version 2 of its API',
  consul: 'three Consul servers',
  kubernetes: 'the API of Kubernetes',
  zookeeper: 'three ZooKeeper servers',
}

/** Every account of this machine can reach the REST API, so each run has passwords of its own. */
const newLogin = (username: string) => ({ username, password: randomBytes(12).toString('hex') })
const ADMIN_LOGIN = newLogin('admin')
export const ROUTER_LOGIN = newLogin('router')

/** Prepares three members. With etcd, this also starts the DCS. With Raft, the members are the DCS. */
export async function prepareHerd(store: StoreKind, changes: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'demo',
    members: ['pg1', 'pg2', 'pg3'],
    timing: TIMING,
    dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover: true },
    // The harness turns it off, and the dashboard would then rightly warn of lost commits.
    parameters: { fsync: 'on' },
    store,
    purpose: 'demo',
    ...changes,
  })
  const access = { authentication: ADMIN_LOGIN, routers: ROUTER_LOGIN }
  for (const { config } of cluster.members) Object.assign(config['restapi'] as ConfigDocument, access)
  return cluster
}

/** Starts the cluster, and returns when `GET /cluster` shows all replicas as streaming. */
export async function bringUp(cluster: Cluster): Promise<void> {
  chapter(`Three PostgreSQL servers, three agents, ${STORES[cluster.store.kind]}`)
  say(`  Everything runs on this machine, below ${cluster.folder}`)
  const { writableMs, streamingMs } = await cluster.bootstrap(START_LIMIT_MS)
  good(
    `the first server could be written to after ${seconds(writableMs)}, all three were streaming after ${seconds(streamingMs)}`,
  )
  await settledRows(cluster)
}

/** Returns the rows of `GET /cluster` once they show all members healthy on one timeline. What a member publishes may be some seconds old. */
export async function settledRows(cluster: Cluster): Promise<readonly MemberRow[]> {
  const limitMs = 2000 * TIMING.loopWait
  const agree = (rows: readonly MemberRow[]): boolean =>
    rows.every(
      (row) => row.state === (row.role === 'leader' ? 'running' : 'streaming') && row.timeline === rows[0]?.timeline,
    )
  const settled = until('the members agree', limitMs, async () => {
    const rows = await cluster.rows()
    return rows.length === cluster.members.length && agree(rows) && rows
  })
  return settled.catch(() => cluster.rows())
}

/** Prints how to use the cluster from a browser and from another terminal. */
export function tellHowToConnect(cluster: Cluster): void {
  const [first] = cluster.members
  const ports = cluster.members.map((member) => member.pgPort).join(',')
  const hosts = cluster.members.map(() => '127.0.0.1').join(',')
  chapter('In a browser')
  say(`  The dashboard:              ${first?.apiUrl}/dashboard`)
  say(`  The login for its actions:  user name ${ADMIN_LOGIN.username}, password ${ADMIN_LOGIN.password}`)
  chapter('From another terminal')
  // The password is not in psql's arguments, where every user of this machine could read it in the process list.
  say('  Connect to whichever server is the primary, with the password of this run:')
  say(
    `    PGPASSWORD=${SUPERUSER.password} psql "host=${hosts} port=${ports} user=postgres dbname=postgres target_session_attrs=read-write"`,
  )
  say('  Look at the cluster, move the primary, ask what happened and why:')
  const raft = cluster.store.kind === 'raft' ? ['raft status'] : []
  for (const words of ['list', 'switchover demo', 'why', 'pause demo', 'resume demo', ...raft]) {
    say(`    bin/matriarchctl -c ${first?.configFile} ${words}`)
  }
  say(`  What the agents say:        tail -f ${cluster.folder}/pg*/agent.log`)
  say(`  Health of a member:         curl -i ${first?.apiUrl}/primary`)
}
