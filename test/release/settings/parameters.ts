// Server parameters on a primary and its standby.
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { untilTrue } from '../../runbooks/rows.ts'
import { section } from '../../runbooks/site.ts'
import type { Outcome, Scenario, Scene } from './scene.ts'

interface Pair {
  readonly primary: Member
  readonly standby: Member
  /** A step that changes parameters in the dynamic configuration. */
  readonly set: (title: string, parameters: ConfigDocument) => Promise<unknown>
}

/** Starts a primary and a standby. The standby has the tag `nofailover`, so that the roles stay the same even if the primary fails to start. */
async function startPair(scene: Scene): Promise<Pair> {
  const [primary, standby] = [await scene.member('n1'), await scene.member('n2')]
  standby.config['tags'] = { nofailover: true }
  await scene.step('a new cluster', async () => {
    await scene.lead(primary)
    await standby.start()
  })
  const set: Pair['set'] = (title, parameters) =>
    scene.step(title, () => scene.patch(primary, { postgresql: { parameters } }))
  return { primary, standby, set }
}

const removal = (parameters: ConfigDocument): ConfigDocument =>
  Object.fromEntries(Object.keys(parameters).map((name) => [name, null]))

async function mentions(member: Member, parameter: string): Promise<Outcome> {
  const isNamed = (await member.rest('GET', '/patroni'))?.text.includes(parameter)
  return { [`${member.name} GET /patroni names ${parameter}`]: isNamed ? 'yes' : 'no' }
}

const OF_EACH_TYPE = {
  work_mem: '16MB',
  checkpoint_timeout: '10min',
  random_page_cost: 1.5,
  vacuum_cost_delay: '2ms',
  enable_seqscan: false,
  log_statement: 'ddl',
  log_file_mode: '0640',
  log_line_prefix: "it's \\ # %m ",
  search_path: '"$user", public, "My Schema"',
  IntervalStyle: 'iso_8601',
  'app.tenant': 'one',
}

export const VALUES: Scenario = {
  name: 'values',
  async play(scene) {
    const { primary, standby, set } = await startPair(scene)
    await scene.step('a change that is no parameter', () =>
      scene.patch(primary, { maximum_lag_on_failover: 99_000_000 }),
    )
    await set('values of each type', OF_EACH_TYPE)
    await set('the same in other units', {
      work_mem: 16384,
      checkpoint_timeout: '600s',
      vacuum_cost_delay: '2000us',
      shared_buffers: 2048,
    })
    await set('the same in other spellings', {
      work_mem: '0x4000',
      checkpoint_timeout: '10 min',
      shared_buffers: '0.015625GB',
      random_page_cost: '15e-1',
      enable_seqscan: 'no',
      log_statement: 'DDL',
      log_file_mode: 416,
      wal_log_hints: true,
      max_connections: '100',
    })
    await set('a name in another case', { work_mem: null, WORK_MEM: '16MB' })
    await set('a parameter that no module defines', { 'app.tenant': 'two' })
    await set('an empty text', { search_path: '' })
    await set('a new parameter with the value in force', { cursor_tuple_fraction: 0.1 })
    await set('wal_buffers at its automatic value', { wal_buffers: -1 })
    await set('a boolean for an enumeration', { synchronous_commit: false, constraint_exclusion: true })
    await set(
      'parameters are removed',
      removal({ ...OF_EACH_TYPE, WORK_MEM: 0, synchronous_commit: 0, constraint_exclusion: 0 }),
    )
    await set('parameters that need a restart', {
      shared_buffers: '24MB',
      max_files_per_process: 900,
      huge_pages: false,
    })
    await set('another change while a restart is pending', { work_mem: '5MB' })
    await set('one pending change is undone', { shared_buffers: '16MB' })
    await scene.step('the standby restarts', () => scene.restart(standby))
    await set('the pending parameters are removed', { max_files_per_process: null, huge_pages: null })
    await set('a removed parameter comes back', { max_files_per_process: 900, huge_pages: 'off' })
  },
}

export const SOURCES: Scenario = {
  name: 'sources',
  async play(scene) {
    const { primary, standby, set } = await startPair(scene)
    const local = section(standby, 'postgresql', 'parameters')
    const own = {
      work_mem: '6MB',
      shared_buffers: '20MB',
      max_connections: 77,
      wal_level: 'logical',
      cluster_name: 'other',
      port: 1,
    }
    await scene.step('a reload of an unchanged file', () => scene.reload(standby))
    await set('dynamic values', { work_mem: '5MB', temp_buffers: '9MB' })
    await scene.step('local values, also of parameters that the DCS controls', async () => {
      Object.assign(local, own)
      await scene.reload(standby)
    })
    await set('a dynamic change below a local value', { work_mem: '7MB' })
    await scene.step('ALTER SYSTEM on the primary', async () => {
      for (const one of ["work_mem = '11MB'", 'max_connections = 88', 'max_files_per_process = 800'])
        await primary.sql(`ALTER SYSTEM SET ${one}`)
      await primary.sql('SELECT pg_reload_conf()')
    })
    await set('a dynamic change below ALTER SYSTEM', { work_mem: '8MB' })
    await scene.step('both restart', () => scene.restart(primary, standby))
    await set('a dynamic change that needs a restart, below ALTER SYSTEM', { max_files_per_process: 700 })
    await scene.step('ALTER SYSTEM is undone', async () => {
      await primary.sql('ALTER SYSTEM RESET ALL')
      await scene.reload(primary)
    })
    await scene.step('the local values are removed', async () => {
      for (const name of Object.keys(own)) delete local[name]
      await scene.reload(standby)
    })
    await scene.step('values in the base file', async () => {
      await scene.sh(
        `printf "temp_buffers = 10MB\\nmaintenance_work_mem = 33MB\\n" >> ${primary.configDir}/postgresql.base.conf`,
      )
      await scene.reload(primary)
    })
    await set('the dynamic value above the base file is removed', { temp_buffers: null })
    const byRole = {
      parameters_primary: { work_mem: '12MB' },
      parameters_replica: { work_mem: '13MB', max_connections: 66 },
    }
    await scene.step('values for each role', () => scene.patch(primary, { postgresql: byRole }))
    await set('synchronous_standby_names without synchronous mode', { synchronous_standby_names: 'n2' })
    await scene.step('a program appends to postgresql.conf', async () => {
      await scene.sh(
        `printf "effective_cache_size = 3GB\\nmax_worker_processes = 30\\n" >> ${primary.configDir}/postgresql.conf`,
      )
      return () => mentions(primary, 'effective_cache_size')
    })
    const invalid = { enable_sort: 'perhaps', log_statement: 'some', temp_buffers: '8 parsecs', seq_page_cost: 'high' }
    await set('invalid values beside a valid one', { ...invalid, random_page_cost: 2 })
    await set('values out of range', {
      default_statistics_target: 99999,
      checkpoint_timeout: '1s',
      cursor_tuple_fraction: 7,
    })
    await set('an unknown parameter, and one of an old version', { no_such_parameter: 1, checkpoint_segments: 32 })
    await scene.step('both restart with bad parameters', () => scene.restart(primary, standby))
    await scene.step('read-only parameters', async () => {
      await scene.patch(primary, {
        postgresql: { parameters: { data_checksums: 'off', server_encoding: 'LATIN1', block_size: 4096 } },
      })
      return () => mentions(primary, 'server_encoding')
    })
    await scene.step('the standby restarts with read-only parameters', () => scene.restart(standby))
    await scene.step('the primary restarts with read-only parameters', () => scene.restart(primary))
  },
}

const limits = (more: number): ConfigDocument => ({
  max_connections: 100 + more,
  max_prepared_transactions: more,
  max_locks_per_transaction: 64 + more,
  max_worker_processes: 8 + more,
  max_wal_senders: 10 + more,
})

export const LIMITS: Scenario = {
  name: 'limits',
  async play(scene) {
    const { primary, standby, set } = await startPair(scene)
    const replayed = async (): Promise<void> => {
      const [row] = await primary.sql('SELECT pg_current_wal_flush_lsn() AS lsn')
      await untilTrue(standby, `pg_last_wal_replay_lsn() >= '${String(row?.['lsn'])}'`)
    }
    const restartPrimary = (title: string): Promise<unknown> =>
      scene.step(title, async () => {
        const answers = await scene.restart(primary)
        await replayed()
        return answers
      })
    await set('the limits are raised', limits(10))
    await scene.step('the standby restarts first with higher limits', () => scene.restart(standby))
    await restartPrimary('the primary follows with higher limits')
    await set('the limits are lowered', limits(5))
    await scene.step('the standby restarts first with lower limits', () => scene.restart(standby))
    await set("another change while the standby keeps the primary's limits", { work_mem: '5MB' })
    await restartPrimary('the primary follows with lower limits')
    await scene.step('the standby restarts again', () => scene.restart(standby))
    await set('one limit is raised', { max_connections: 120 })
    await restartPrimary('the primary restarts first with a higher limit')
    await set('values that the DCS does not accept', {
      max_connections: 5,
      max_wal_senders: 'many',
      wal_level: 'minimal',
      hot_standby: 'off',
    })
    await set('the limits in force again', {
      ...limits(5),
      max_connections: 120,
      wal_level: 'hot_standby',
      hot_standby: null,
    })
    await set('wal_keep_segments', { wal_keep_segments: 20 })
    await set('wal_keep_size beside it', { wal_keep_size: '1GB' })
    const others = {
      wal_level: 'logical',
      track_commit_timestamp: true,
      max_replication_slots: 12,
      wal_log_hints: 'off',
    }
    await set('the other parameters that the DCS controls', others)
    await scene.step('both restart', () => scene.restart(standby, primary))
    await set('the limits are removed', removal(limits(0)))
  },
}
