import type { ConsulStore } from '../test/harness/consul-store.ts'
import { until } from '../test/harness/wait.ts'
import { fakeTime, libraryOfFaketime, setWallClock } from '../test/harness/wall-clock.ts'
import type { ZooKeeperStore } from '../test/harness/zookeeper-store.ts'
import { HEAL_MS } from './bench.ts'
import { probe } from './probe.ts'
import type { Scenario } from './scenarios.ts'

/** How far a clock is set ahead, in seconds: far more than any `ttl`, but not enough to make certificates expire. */
const AHEAD_S = 3600

/**
 * The ways in which a DCS can free a lock before its time. In each the agent of the primary is frozen, so it can neither
 * take the lock back nor stop its server.
 */
export const STORE_TRAPS: readonly Scenario[] = [
  {
    name: 'consul-agent-leaves',
    stores: ['consul'],
    async prepare({ cluster: { members, store } }) {
      for (const { name, config } of members)
        config['consul'] = { host: `127.0.0.1:${(await (store as ConsulStore).clientOf(name)).port}` }
    },
    run(bench) {
      const { cluster, timing } = bench
      const store = cluster.store as ConsulStore
      return probe(bench, {
        async act(old) {
          old.signalAgent('SIGSTOP')
          await (await store.clientOf(old.name)).stop('SIGTERM')
        },
        watchMs: timing.ttl * 500,
        async after(old) {
          await store.clientOf(old.name)
          old.signalAgent('SIGCONT')
        },
      })
    },
  },
  {
    name: 'session-cut',
    stores: ['consul', 'zookeeper'],
    run(bench) {
      const { cluster, timing } = bench
      return probe(bench, {
        async act(old) {
          old.signalAgent('SIGSTOP')
          await (cluster.store as ConsulStore | ZooKeeperStore).endSession(cluster.key('leader'))
        },
        watchMs: timing.ttl * 500,
        after: async (old) => old.signalAgent('SIGCONT'),
      })
    },
  },
  {
    name: 'clocks-ahead',
    stores: ['kubernetes'],
    async prepare({ cluster: { members } }) {
      const library = libraryOfFaketime()
      if (library === null) throw new Error('libfaketime is missing (apt-get install libfaketime)')
      for (const member of members) {
        member.writeConfig()
        setWallClock(member.folder, 0)
        member.addEnvironment(fakeTime(library, member.folder))
      }
    },
    run(bench) {
      const { cluster, timing } = bench
      return probe(bench, {
        async act(old) {
          old.signalAgent('SIGSTOP')
          const observers = cluster.members.filter((member) => member !== old)
          for (const { folder } of observers) setWallClock(folder, AHEAD_S)
          for (const member of observers)
            await until(`the clock of ${member.name} is ahead`, HEAL_MS, async () => {
              const [row] = await member.sql('SELECT extract(epoch FROM now()) AS seconds')
              return Number(row?.['seconds']) > Date.now() / 1000 + AHEAD_S / 2
            })
        },
        watchMs: timing.ttl * 500,
        async after(old) {
          for (const { folder } of cluster.members) setWallClock(folder, 0)
          old.signalAgent('SIGCONT')
        },
      })
    },
  },
]
