// Everyday changes with real kubelets. The operator is upgraded from the last release first, and keeps that release's CRDs.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { before, describe, type TestContext, test } from 'node:test'
import { hasCgroupV1 } from '../../../scripts/provision/node-runtime.ts'
import { PREVIOUS_RELEASE } from '../../harness/checkouts.ts'
import { processTitle } from '../../harness/processes.ts'
import { command } from '../../harness/shell.ts'
import { sleep, until } from '../../harness/wait.ts'
import { kubectl } from '../control-plane.ts'
import { enclose } from '../enclosure.ts'
import { imageOf, releaseIn } from '../images.ts'
import { installChart, OPERATOR, startLab } from '../lab.ts'
import { conditionOf, holds, type Resource } from '../objects.ts'

const LIMIT_MS = 4 * 60_000
const RESOURCES = { requests: { cpu: '200m', memory: '256Mi' }, limits: { memory: '512Mi' } }

interface Status {
  readonly PostgresClusterStatus?: string
  readonly observedGeneration?: number
  readonly reason?: string
  readonly readyInstances?: number
  readonly currentPrimary?: string
}
type Postgresql = Resource<object, Status> & { readonly metadata: { readonly generation: number } }

const skip = !hasCgroupV1() && 'this machine has no cgroup v1'
const folder = skip ? '' : await enclose(PREVIOUS_RELEASE)

/** A cluster in the namespace of the same name. */
class Cluster {
  readonly name: string

  constructor(name: string) {
    this.name = name
  }

  run(words: string, stdin?: string): Promise<string> {
    return kubectl(`-n ${this.name} ${words}`, stdin)
  }

  async create(more: object): Promise<void> {
    const spec = {
      numberOfInstances: 1,
      postgresql: { version: '15' },
      volume: { size: '10Gi' },
      resources: RESOURCES,
      dockerImage: imageOf(),
      ...more,
    }
    await kubectl(`create namespace ${this.name}`)
    await this.run(
      'apply -f -',
      JSON.stringify({ apiVersion: 'acid.zalan.do/v1', kind: 'postgresql', metadata: { name: this.name }, spec }),
    )
  }

  async change(spec: object): Promise<void> {
    await this.run(`patch postgresql/${this.name} --type=merge -p ${JSON.stringify({ spec })}`)
  }

  async read(): Promise<Postgresql> {
    return JSON.parse(await this.run(`get postgresql/${this.name} -o json`)) as Postgresql
  }

  /** Waits for a state of the current generation. An error also shows the last status. */
  async until(what: string, probe: (object: Postgresql) => unknown): Promise<Postgresql> {
    try {
      return await until(`${this.name}: ${what}`, LIMIT_MS, async () => {
        await sleep(1000)
        const object = await this.read()
        return (
          object.status?.observedGeneration === object.metadata.generation && Boolean(await probe(object)) && object
        )
      })
    } catch (error) {
      const state = `${JSON.stringify((await this.read()).status)}\n${await this.run('get pods')}\n${await this.warnings()}`
      throw new Error(`${(error as Error).message}\n${state}`, { cause: error })
    }
  }

  running(members: number): Promise<Postgresql> {
    return this.until(`${members} members run`, (one) => holds(one, 'Ready') && one.status?.readyInstances === members)
  }

  async scale(members: number): Promise<Postgresql> {
    await this.run(`scale postgresql ${this.name} --replicas ${members}`)
    return this.running(members)
  }

  warnings(): Promise<string> {
    return this.run(`events --for=postgresql/${this.name} --types=Warning`)
  }

  podIds(): Promise<string> {
    return this.run('get pods -o jsonpath={.items[*].metadata.uid},{..restartCount}')
  }

  async sql(statement: string): Promise<string> {
    return (
      await command(['kubectl', 'matriarch', '-n', this.name, 'psql', this.name, '--', '-wAtc', statement])
    ).trim()
  }

  slots(): Promise<string> {
    return this.sql('SELECT slot_name FROM pg_replication_slots')
  }

  /** Returns what `matriarchctl status` prints in the first pod, and then its exit code. */
  agentStatus(): Promise<string> {
    return command([
      'kubectl',
      '-n',
      this.name,
      'exec',
      `${this.name}-0`,
      '--',
      'sh',
      '-c',
      'matriarchctl status; echo "exit $?"',
    ])
  }
}

const problemsOf = (object: Postgresql): string => conditionOf(object, 'ProblemFree')?.message ?? ''

/** The lab has a PID namespace of its own, so only its pods are searched. */
function agentOf(pod: string): number {
  const isAgent = (pid: number): boolean =>
    /\/matriarch\.cjs \S*postgres\.yml$/.test(processTitle(pid)) &&
    readFileSync(`/proc/${pid}/root/etc/hostname`, 'utf8').trim() === pod
  const found = readdirSync('/proc').map(Number).filter(Number.isInteger).find(isAgent)
  assert.ok(found, `the agent of ${pod} runs`)
  return found
}

async function timed<T>(t: TestContext, what: string, work: Promise<T>): Promise<T> {
  const since = performance.now()
  const result = await work
  const load = readFileSync('/proc/loadavg', 'utf8').split(' ')[0]
  t.diagnostic(`${what} after ${Math.ceil((performance.now() - since) / 1000)} s, at load ${load}`)
  return result
}

describe('everyday changes under an operator that was upgraded without its CRDs', { skip, concurrency: true }, () => {
  const older = new Cluster('older')
  let olderPods = ''
  before(async () => {
    await startLab(folder)
    await installChart(releaseIn(folder), imageOf(PREVIOUS_RELEASE))
    await older.create({ numberOfInstances: 2, dockerImage: undefined })
    await older.running(2)
    olderPods = await older.podIds()
    await command(
      `helm upgrade ${OPERATOR} charts/matriarch-operator -n ${OPERATOR} --reuse-values --set image=${imageOf()}`.split(
        ' ',
      ),
    )
    await older.until(
      'the new operator has reconciled',
      (one) => conditionOf(one, 'BackupsConfigured') && holds(one, 'Ready'),
    )
  })

  test("the upgrade replaces no pod, and a scale-down of the last release's members raises no alarm", async () => {
    await sleep(20_000)
    assert.equal(await older.podIds(), olderPods)
    await older.scale(1)
    await older.change({ databases: { later: 'postgres' } })
    assert.doesNotMatch(problemsOf(await older.running(1)), /older-1|removed_members/)
    assert.doesNotMatch(await older.warnings(), /has not answered|removed_members/)
    await older.scale(0)
  })

  test('a wrong locale fails the first start in the words of initdb, and a correction takes effect only until there are data', async (t) => {
    const cluster = new Cluster('locale')
    await cluster.create({ numberOfInstances: 2, patroni: { initdb: { locale: 'de_DE.UTF-8' } } })
    const failed = await timed(
      t,
      'CreateFailed',
      cluster.until('it has failed', ({ status }) => status?.PostgresClusterStatus === 'CreateFailed'),
    )
    assert.match(failed.status?.reason ?? '', /keeps crashing: .*initdb failed: invalid locale name "de_DE.UTF-8"/)
    await cluster.until('a Warning quotes initdb', async () =>
      /CreateFailed .*invalid locale name/.test(await cluster.warnings()),
    )
    await cluster.change({ patroni: { initdb: { locale: 'en_US.UTF-8' } } })
    await timed(t, 'Running', cluster.running(2))
    assert.equal(await cluster.sql('SHOW lc_collate'), 'en_US.UTF-8')
    const pods = await cluster.podIds()
    await cluster.change({ patroni: { initdb: { locale: 'C' } } })
    await cluster.running(2)
    assert.equal(await cluster.podIds(), pods)
    assert.doesNotMatch(await cluster.run('get sts/locale -o json'), /locale\W+C\W/)
    await cluster.scale(0)
  })

  test('a removed member raises no alarm and can return to its slot, and a member that is down keeps its alarm and its slot', async (t) => {
    const cluster = new Cluster('scaled')
    await cluster.create({ numberOfInstances: 2 })
    await cluster.running(2)
    await cluster.scale(1)
    await timed(
      t,
      'the member is forgotten',
      cluster.until('it is forgotten', async () => /^(?!.*scaled-1).*exit 0\n$/s.test(await cluster.agentStatus())),
    )
    assert.equal(await cluster.slots(), 'scaled_1')
    assert.doesNotMatch(problemsOf(await cluster.read()) + (await cluster.warnings()), /has not answered/)
    await cluster.sql('CREATE TABLE since AS SELECT 1')
    await timed(t, 'the member is back', cluster.scale(2))
    await cluster.run('create quota no-pods --hard=pods=0')
    await cluster.until('the quota is in force', async () =>
      /"used"/.test(await cluster.run('get quota/no-pods -o json')),
    )
    await cluster.run('delete pod scaled-1')
    await cluster.until('the member is missed', async () =>
      /scaled-1.*has not answered.*exit 1\n$/s.test(await cluster.agentStatus()),
    )
    // The leader decides about the slots in each of its cycles, which are ten seconds apart.
    await sleep(25_000)
    assert.equal(await cluster.slots(), 'scaled_1')
    assert.equal((await cluster.read()).status?.readyInstances, 1)
  })

  describe('a single member without resources, whose local logins need a password', { concurrency: 1 }, () => {
    const cluster = new Cluster('plain')
    before(async () => {
      const pg_hba = [
        'local all all md5',
        'local replication standby md5',
        'hostssl all all all md5',
        'hostssl replication standby all md5',
      ]
      await cluster.create({ resources: undefined, patroni: { pg_hba } })
      await cluster.running(1)
    })

    test('kubectl matriarch psql logs in', async () => {
      assert.equal(await cluster.sql('SELECT current_user'), 'postgres')
    })

    test('the object warns of the class BestEffort', async () => {
      assert.equal(conditionOf(await cluster.read(), 'ResourcesRequested')?.reason, 'BestEffort')
      assert.match(await cluster.warnings(), /BestEffort .*spec\.resources/)
    })

    test('a starved agent makes ProblemFree false, with a Warning', async (t) => {
      const agent = agentOf('plain-0')
      process.kill(agent, 'SIGSTOP')
      await sleep(8000)
      process.kill(agent, 'SIGCONT')
      await timed(
        t,
        'reported',
        cluster.until('it is reported', (one) => /plain-0: its agent is starved.*Lower the load/.test(problemsOf(one))),
      )
      await cluster.until('there is a Warning', async () => /MemberProblem/.test(await cluster.warnings()))
    })

    test('an expansion that nothing carries out shows in VolumesExpanded', async () => {
      await kubectl('patch storageclass local -p {"allowVolumeExpansion":true}')
      await cluster.change({ volume: { size: '20Gi' } })
      const object = await cluster.until(
        'it is reported',
        (one) => conditionOf(one, 'VolumesExpanded')?.status === 'False' && holds(one, 'Ready'),
      )
      assert.match(object.status?.reason ?? '', /pgdata-plain-0 has 10Gi, and its expansion to 20Gi is not finished/)
    })

    test('a schedule skips the hibernated cluster, which starts again with its data', async () => {
      await cluster.sql('CREATE TABLE kept AS SELECT 7')
      assert.match((await cluster.scale(0)).status?.reason ?? '', /hibernated/)
      const spec = { cluster: { name: 'plain' }, schedule: '0 2 * * *', immediate: true }
      await cluster.run(
        'apply -f -',
        JSON.stringify({
          apiVersion: 'operator.matriarch/v1',
          kind: 'ScheduledBackup',
          metadata: { name: 'nightly' },
          spec,
        }),
      )
      await cluster.until('the schedule says so', async () =>
        /the cluster is stopped/.test(await cluster.run('get scheduledbackup/nightly -o json')),
      )
      assert.equal(await cluster.run('get backups -o name'), '')
      await cluster.scale(1)
      assert.equal(await cluster.sql('TABLE kept'), '7')
    })
  })
})
