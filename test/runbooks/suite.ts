// Procedures that a DBA carries out by hand, after the manuals of PostgreSQL, pgBackRest and Patroni. Each runs unchanged
// under both agents. Patroni is the reference: if a runbook passes there and fails here, change the agent, not the runbook.
import { after, test } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { type Kind, Patroni } from '../harness/patroni.ts'
import { sql, untilTrue } from './rows.ts'
import { archiveWith, INITDB, type Mode, type Runbook, Site, section } from './site.ts'

const AGENT: Kind = process.env['MATRIARCH_TEST_AGENT'] === 'patroni' ? 'patroni' : 'matriarch'

/** The shortest lease and cycle that Patroni permits. */
const TIMING = { ttl: 20, loopWait: 1, retryTimeout: 9 }

/** Declares a test for each runbook. A cluster starts only when a test needs it, and never outlives a failure. */
export function testRunbooks(mode: Mode, runbooks: readonly Runbook[]): void {
  let site: Site | null = null
  const discard = async (): Promise<void> => {
    await site?.destroy()
    site = null
  }
  after(discard)
  for (const runbook of runbooks.toSorted((a, b) => Number(!a.sharesCluster) - Number(!b.sharesCluster)))
    test(`${runbook.name}: ${runbook.title} (${AGENT}, ${mode})`, async () => {
      if (!runbook.sharesCluster) await discard()
      try {
        if (!site) {
          const cluster = await createCluster(mode, runbook)
          site = new Site(cluster, mode)
          await start(site, cluster, runbook)
        }
        const roles = await site.healthy()
        await sql(roles.primary, 'DROP TABLE IF EXISTS orders; CREATE TABLE orders (id int PRIMARY KEY)')
        await untilTrue(roles.standby, 'NOT EXISTS (SELECT FROM orders)')
        await runbook.steps(site, roles)
      } catch (cause) {
        const failure = new Error(`${String(cause)}\n${site?.logs() ?? ''}`, { cause })
        await discard()
        throw failure
      }
    })
}

function createCluster(mode: Mode, { layout }: Runbook): Promise<Cluster> {
  return Cluster.create({
    checkout: process.cwd(),
    scope: 'runbooks',
    purpose: 'runbooks',
    members: ['n1', 'n2'],
    timing: TIMING,
    ...(layout && { layout }),
    dcs: { synchronous_mode: mode === 'synchronous' },
    parameters: { wal_retrieve_retry_interval: '500ms' },
  })
}

async function start(site: Site, cluster: Cluster, runbook: Runbook): Promise<void> {
  const archive = site.path('archive')
  await site.run(['mkdir', archive])
  const patroni = AGENT === 'patroni' ? new Patroni(cluster) : null
  const initdb = Object.entries(INITDB).map(([name, value]) => ({ [name]: value }))
  for (const member of cluster.members) {
    patroni?.assign(member, AGENT)
    section(member, 'bootstrap')['initdb'] = [...initdb, 'data-checksums', 'no-sync']
    section(member, 'postgresql')['basebackup'] = [{ checkpoint: 'fast' }, 'no-sync']
    const part = `${archive}/${member.name}-%f`
    archiveWith(member, `test -f ${archive}/%f || (cp %p ${part} && mv ${part} ${archive}/%f)`, site.restoreCommand)
  }
  const [primary, standby] = [cluster.member('n1'), cluster.member('n2')]
  runbook.prepare?.(site, { primary, standby })
  await primary.start()
  await site.leads(primary)
  await standby.start()
}
