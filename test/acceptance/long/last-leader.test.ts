// Two servers and a witness: what status says about a wrong address, a lost last leader and an emptied data directory.
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { until } from '../../harness/wait.ts'
import { FAULT_MS, namesFirst } from '../../support/single-faults.ts'
import { story } from '../../support/story.ts'

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 6 * FAULT_MS)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'pair',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 5, retryTimeout: 5 },
    purpose: 'last-leader',
    dcs: { synchronous_mode: true },
  })
  await cluster.bootstrap(2 * FAULT_MS)
})

after(() => cluster?.destroy())

told(
  "status reports a replica that publishes the leader's REST address as its own, and a restart of that replica fails instead of restarting the leader",
  async () => {
    const [leader, replica] = [cluster.member('n1'), cluster.member('n2')]
    const restapi = replica.config['restapi'] as { connect_address: string }
    const publish = (address: string): void => {
      restapi.connect_address = address
      replica.writeConfig()
      replica.signalAgent('SIGHUP')
    }
    const [own, postmaster] = [restapi.connect_address, leader.postmasterPid()]
    publish(new URL(leader.apiUrl).host)
    await namesFirst(cluster, /^n2: cannot be asked: .* leads to n1 Set restapi\.connect_address on n2/, /: WRITABLE/)
    const { stdout } = await ctl(cluster, ['restart', 'pair', 'n2', '--force'])
    assert.match(stdout, /Failed: .*the REST address of n2 leads to n1/)
    assert.equal(leader.postmasterPid(), postmaster)
    publish(own)
  },
)

told(
  'when both servers were lost and only the replica is back, status advises starting the last leader, and a failover to the replica warns of lost commits',
  async () => {
    const [last, first] = [cluster.member('n1'), cluster.member('n2')]
    await first.killHost()
    await until('the leader commits alone', FAULT_MS, () =>
      last.sql('CREATE TABLE IF NOT EXISTS alone AS SELECT 1 AS n'),
    )
    await last.killHost()
    await first.start()
    const ways = /^n1 led last, .* that n2 lacks Start n1 .*matriarchctl failover pair --candidate n2/
    assert.doesNotMatch((await namesFirst(cluster, ways, /NO PRIMARY/)).text, / remove/)
    const { stderr } = await ctl(cluster, ['failover', 'pair', '--candidate', 'n2', '--force'])
    assert.match(stderr, /n1 led last, .* that n2 lacks\. A failover gives up those commits/)
    assert.equal(await cluster.writable(FAULT_MS), first)
  },
)

told(
  'when the only running member has an empty data directory, status says that the DCS still records a database, and suggests matriarchctl remove',
  async () => {
    const only = cluster.member('n2')
    await only.stop(FAULT_MS)
    rmSync(only.dataDir, { recursive: true })
    await only.start()
    const { text } = await namesFirst(cluster, /^the DCS remembers a database .*matriarchctl remove pair/, /NO PRIMARY/)
    assert.doesNotMatch(text, /Wait for its agent|Start it again/)
  },
)
