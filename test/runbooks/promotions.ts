// Promotions with pg_ctl. See "Failover" and pg_rewind in PostgreSQL's manual, and the pause mode in Patroni's.
import { join } from 'node:path'
import { assertRows, assertWritableWith, commit, rowsArrive, sql } from './rows.ts'
import { append, type Runbook } from './site.ts'

const promoteWithoutDcs: Runbook = {
  name: 'promote-without-dcs',
  title: 'a standby that is promoted in a pause commits while the DCS is down, and leads afterwards',
  sharesCluster: true,
  async steps(site, { primary, standby }) {
    await commit(primary, 1, 100)
    await rowsArrive(standby, 100)
    await site.setPause(true)
    await site.dcs.stop()
    await primary.killHost()

    await site.pgCtl(standby, 'promote')
    await assertWritableWith(standby, 100)

    await site.dcs.start()
    // This stands in for the end of the lost host's lease.
    for (const key of ['leader', `members/${primary.name}`]) await site.deleteKey(key)
    await site.leads(standby)
    await site.setPause(false)
    await primary.start()
    await site.assertLeadsWith(standby, 101)
  },
}

const uninstall: Runbook = {
  name: 'uninstall',
  title: 'replication goes on without the agents, and a standby that is promoted later commits',
  async steps(site, { primary, standby }) {
    await commit(primary, 1, 50)
    await site.setPause(true)
    await site.stopAgents(standby, primary)
    await site.removeFromDcs()
    await commit(primary, 51, 100)
    await rowsArrive(standby, 100)

    await primary.killHost()
    await site.pgCtl(standby, 'promote')
    await assertWritableWith(standby, 100)
    await site.pgCtl(standby, 'restart')
    await assertWritableWith(standby, 101)
  },
}

const rewindByHand: Runbook = {
  name: 'rewind-by-hand',
  title: 'a split-brain in a pause is resolved with pg_rewind, and the promoted standby leads',
  sharesCluster: true,
  async steps(site, { primary: former, standby: promoted }) {
    await commit(former, 1, 100)
    await rowsArrive(promoted, 100)
    await site.setPause(true)
    await site.pgCtl(promoted, 'promote')
    await assertWritableWith(promoted, 100)
    await sql(former, 'SET synchronous_commit = local; INSERT INTO orders VALUES (-1)')

    await site.pgCtl(former, 'stop')
    await sql(promoted, 'CHECKPOINT')
    const source = `--source-server=host=127.0.0.1 port=${promoted.pgPort} user=postgres`
    await site.pg(['pg_rewind', '-D', former.dataDir, source, '--no-sync'], promoted.server.password)
    append(join(former.dataDir, 'standby.signal'), '')
    await site.leads(promoted)
    await assertRows(promoted, 101)
    await site.setPause(false)
    await site.assertLeadsWith(promoted, 101)
  },
}

export const PROMOTIONS: readonly Runbook[] = [promoteWithoutDcs, uninstall, rewindByHand]
