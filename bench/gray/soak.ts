import { spawn } from 'node:child_process'
import { availableParallelism, loadavg } from 'node:os'
import { type End, endAll, fillConnections, lockAgentOut, repeat, stutterDisk } from '../../test/chaos/gray-faults.ts'
import { Session } from '../../test/harness/sql.ts'
import { sleep } from '../../test/harness/wait.ts'
import { account, applicationAt, outageOf, outageText, stopClients } from './clients.ts'
import { type RunOptions, type Scene, slowly, withScene } from './scene.ts'

interface Phase {
  readonly name: string
  /** The length of the phase in a soak of one hour. */
  readonly minutes: number
  readonly begin: (scene: Scene, forMs: number) => Promise<End> | End
}

/** The phases of the soak test. None of their faults should cause a failover. */
const PHASES: readonly Phase[] = [
  {
    name: 'all disks stall together for 45 s of each minute',
    minutes: 8,
    begin: ({ world }) =>
      repeat(15_000, async () => {
        const thaws = await Promise.all(world.cluster.members.map((member) => world.diskOf(member).freeze()))
        await sleep(45_000)
        await Promise.all(thaws.map((thaw) => thaw()))
      }),
  },
  { name: "connection slots full, the agent's too", minutes: 5, begin: ({ primary }) => lockAgentOut(primary) },
  {
    name: '10 s snapshot freezes, 5 s apart',
    minutes: 10,
    begin: ({ world, primary }) => stutterDisk(world, primary, 10_000, 5000),
  },
  {
    name: 'slow disk: writes wait up to 2 s',
    minutes: 10,
    begin: ({ world, primary }) => stutterDisk(world, primary, 2000),
  },
  { name: 'long checkpoints on a slow disk', minutes: 10, begin: longCheckpoints },
  { name: 'saturated CPU', minutes: 2, begin: (_, forMs) => burnCpu(forMs) },
  { name: 'connection slots full', minutes: 5, begin: ({ primary }) => fillConnections(applicationAt(primary)) },
  // This phase must be the last, because it stops the clients for good.
  { name: 'idle database', minutes: 10, begin: ({ clients }) => stopClients(clients).then(() => () => {}) },
]

/** Each checkpoint has hundreds of files to write and sync, on a disk that works for a moment every 3 s. */
async function longCheckpoints({ world, primary }: Scene): Promise<End> {
  const session = await Session.open(primary.server, 10_000)
  const run = (sql: string): Promise<unknown> => session.query(sql, [], 600_000)
  await run(`CREATE TABLE wide (id int, n int) PARTITION BY HASH (id);
    DO $$ BEGIN FOR i IN 0..499 LOOP
      EXECUTE format('CREATE TABLE wide_%s PARTITION OF wide FOR VALUES WITH (MODULUS 500, REMAINDER %s)', i, i);
    END LOOP; END $$; INSERT INTO wide SELECT generate_series(1, 20000), 0`)
  return endAll(
    stutterDisk(world, primary, 3000, 1),
    repeat(3000, () => run('UPDATE wide SET n = n + 1; CHECKPOINT')),
    () => session.destroy(),
  )
}

/** Starts processes that keep every CPU busy. They end by themselves after `forMs`, in case the benchmark is killed. */
function burnCpu(forMs: number): End {
  const burners = Array.from({ length: availableParallelism() + 1 }, () =>
    spawn(process.execPath, ['-e', `while (performance.now() < ${forMs});`], { stdio: 'ignore' }),
  )
  return () => {
    for (const burner of burners) burner.kill('SIGKILL')
  }
}

/** Prints a table row for each phase. @returns whether the same postmaster was primary throughout, and no row was lost */
export function soak(minutes: number, options: RunOptions, say: (text: string) => void): Promise<boolean> {
  return withScene({}, options, async (scene) => {
    const { primary, clients, world } = scene
    const postmaster = primary.postmasterPid()
    say('| Phase | Minutes | Longest gap of the open session, s | Failover or restart | Load |\n|---|---|---|---|---|')
    for (const phase of PHASES) {
      const from = performance.now()
      const forMs = phase.minutes * minutes * 1000
      const end = await phase.begin(scene, forMs)
      await sleep(forMs)
      await end()
      const to = performance.now()
      const leader = await slowly('a primary', () => world.cluster.writable(0))
      const isSame = leader === primary && primary.postmasterPid() === postmaster
      const gap = outageText(outageOf(clients.sessions, from, to))
      say(
        `| ${phase.name} | ${((to - from) / 60_000).toFixed(1)} | ${gap} | ${isSame ? 'no' : 'YES'} | ${loadavg()[0]?.toFixed(1)} |`,
      )
      if (isSame) continue
      if (options.agent === 'matriarch') say((await scene.ctl('why')).stdout)
      return false
    }
    const { acknowledged, lost } = await account(clients, primary)
    say(`${acknowledged} rows acknowledged, ${lost} lost`)
    return lost === 0
  })
}
