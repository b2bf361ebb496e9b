// The recovery settings of standbys.
import assert from 'node:assert/strict'
import { type ConfigDocument, type Member, REPLICATION } from '../../harness/member.ts'
import { STEP_MS, untilTrue } from '../../runbooks/rows.ts'
import { section } from '../../runbooks/site.ts'
import type { Scenario, Scene } from './scene.ts'

export function streamsFrom(standby: Member, { pgPort }: Member): Promise<void> {
  return untilTrue(
    standby,
    `EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND sender_port = ${pgPort})`,
  )
}

/** Returns a `restore_command` that never finds a file, so that the standby turns to streaming at once. */
export const restoreFrom = (archive: string): string => `cp '/nonexistent/${archive}/%f' "%p" 2>/dev/null`

/** A step that changes keys of the section `postgresql` in a member's file. */
function edit(scene: Scene, member: Member, title: string, keys: ConfigDocument): Promise<unknown> {
  return scene.step(title, async () => {
    Object.assign(section(member, 'postgresql'), keys)
    await scene.reload(member)
  })
}

async function switchOver(leader: Member, candidate: Member): Promise<void> {
  const answer = await leader.rest('POST', '/switchover', { leader: leader.name, candidate: candidate.name }, STEP_MS)
  assert.equal(answer?.status, 200, answer?.text)
  await streamsFrom(leader, candidate)
}

/**
 * Changes `recovery_conf` step by step. The values of `recovery_min_apply_delay` are short, because a standby that restarts streams only after it has
 * replayed its own WAL.
 */
export const RECOVERY_CONF: Scenario = {
  name: 'recovery-conf',
  async play(scene) {
    const [primary, standby] = [await scene.member('n1'), await scene.member('n2')]
    const dynamic = (title: string, recovery_conf: ConfigDocument | null): Promise<unknown> =>
      scene.step(title, () => scene.patch(primary, { postgresql: { recovery_conf } }))
    await scene.step('a new cluster', async () => {
      await scene.lead(primary)
      await standby.start()
    })
    await dynamic('a delay', { recovery_min_apply_delay: '2s' })
    await dynamic('the same delay in another unit', { recovery_min_apply_delay: 2000 })
    await dynamic('commands', {
      restore_command: restoreFrom('a'),
      archive_cleanup_command: 'true %r',
      recovery_end_command: 'true',
    })
    await dynamic('another restore_command', { restore_command: restoreFrom('b') })
    await dynamic('targets, a source and a slot, which the agent chooses itself', {
      recovery_target_time: '2020-01-01 00:00:00+00',
      recovery_target_timeline: 'current',
      primary_conninfo: 'host=/nonexistent',
      primary_slot_name: 'other',
      standby_mode: 'off',
    })
    await dynamic('the options of a target', { recovery_target_action: 'promote', recovery_target_inclusive: false })
    await scene.step('the standby restarts', () => scene.restart(standby))
    await dynamic('recovery_conf is removed', null)
    await dynamic('the old name of the trigger file', { trigger_file: 'promote.now' })
    await edit(scene, standby, 'a local recovery_conf', { recovery_conf: { recovery_min_apply_delay: '1s' } })
    await scene.step('a recovery setting among the parameters', () =>
      scene.patch(primary, { postgresql: { parameters: { restore_command: restoreFrom('c') } } }),
    )
    await scene.step('all recovery settings are removed', async () => {
      await scene.patch(primary, { postgresql: { parameters: { restore_command: null }, recovery_conf: null } })
      delete section(standby, 'postgresql')['recovery_conf']
      await scene.reload(standby)
    })
    await scene.step('ALTER SYSTEM sets a delay and a slot', async () => {
      await standby.sql("ALTER SYSTEM SET recovery_min_apply_delay = '700ms'")
      await standby.sql("ALTER SYSTEM SET primary_slot_name = 'other'")
      await scene.reload(standby)
    })
    await scene.step('the base file has a delay, a command and a target', async () => {
      const lines = "recovery_min_apply_delay = 900ms\\nrestore_command = 'false'\\nrecovery_target_name = 'never'\\n"
      await scene.sh(`printf "${lines}" >> ${standby.configDir}/postgresql.base.conf`)
      return scene.restart(standby)
    })
    await dynamic('a delay above that of the base file', { recovery_min_apply_delay: '200ms' })
    await dynamic('the delay above that of the base file is removed', null)
    await dynamic('an invalid delay and an unknown name', { recovery_min_apply_delay: 'soon', no_such_setting: 1 })
  },
}

export const FOLLOWING: Scenario = {
  name: 'following',
  layout: 'debian',
  async play(scene) {
    const members = [await scene.member('n1'), await scene.member('n2'), await scene.member('Node-3')] as const
    const [first, second, third] = members
    const tag = (title: string, tags: ConfigDocument, isDone: () => Promise<void>): Promise<unknown> =>
      scene.step(title, async () => {
        third.config['tags'] = tags
        await scene.reload(third)
        await isDone()
      })
    section(first, 'bootstrap', 'dcs', 'postgresql', 'parameters')['wal_level'] = 'logical'
    await scene.step('a new cluster', async () => {
      await scene.lead(first)
      await second.start()
      await third.start()
    })
    await scene.step('slots are turned off', () => scene.patch(first, { postgresql: { use_slots: false } }))
    await scene.step('slots are turned on', () => scene.patch(first, { postgresql: { use_slots: true } }))
    await tag('replicatefrom', { replicatefrom: 'n2' }, () => streamsFrom(third, second))
    await tag('replicatefrom names no member', { replicatefrom: 'n9' }, () => streamsFrom(third, first))
    await tag('nostream', { nostream: true }, () => untilTrue(third, "current_setting('primary_conninfo') = ''"))
    await tag('no tags', {}, () => streamsFrom(third, first))
    await scene.step('options of the replication connection', async () => {
      section(second, 'postgresql', 'authentication')['replication'] = {
        ...REPLICATION,
        sslmode: 'disable',
        gssencmode: 'disable',
      }
      await scene.reload(second)
    })
    await scene.step('a new replication password, which the next connection needs', async () => {
      const password = `${REPLICATION.password}: \\`
      await first.sql(`ALTER ROLE ${REPLICATION.username} PASSWORD '${password}'`)
      for (const member of members) {
        section(member, 'postgresql', 'authentication')['replication'] = { ...REPLICATION, password }
        await scene.reload(member)
      }
      await first.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
    })
    await edit(scene, second, 'another password file', { pgpass: `${second.folder}/pgpass2` })
    const byRole = { parameters_primary: { work_mem: '12MB' }, parameters_replica: { work_mem: '13MB' } }
    await scene.step('values for each role, and a restore_command', () =>
      scene.patch(first, { postgresql: { ...byRole, recovery_conf: { restore_command: restoreFrom('a') } } }),
    )
    await scene.step('a switchover', async () => {
      await switchOver(first, second)
      await streamsFrom(third, second)
    })
    await scene.step('the new primary restarts', () => scene.restart(second))
    await scene.step('a permanent logical slot', async () => {
      await scene.patch(second, { slots: { feed: { type: 'logical', database: 'postgres', plugin: 'pgoutput' } } })
      for (const member of members)
        await untilTrue(member, "EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'feed')")
    })
    await scene.step('the logical slot is removed', () => scene.patch(second, { slots: null }))
  },
}

export const STANDBY_CLUSTER: Scenario = {
  name: 'standby-cluster',
  async play(scene) {
    const [remote, leader, replica] = [
      await scene.member('r1', 'remote'),
      await scene.member('n1'),
      await scene.member('n2'),
    ]
    const source = { host: '127.0.0.1', port: remote.pgPort }
    const change = (title: string, standby_cluster: ConfigDocument): Promise<unknown> =>
      scene.step(title, () => scene.patch(leader, { standby_cluster }))
    section(remote, 'bootstrap', 'dcs')['slots'] = { site_b: { type: 'physical' } }
    section(remote, 'bootstrap', 'dcs', 'postgresql', 'parameters')['max_connections'] = 130
    section(leader, 'bootstrap', 'dcs')['standby_cluster'] = source
    await scene.step('a new standby cluster with a lower limit than its source', async () => {
      await scene.lead(remote)
      await scene.lead(leader)
      await replica.start()
    })
    await change('a slot', { primary_slot_name: 'site_b' })
    await change('commands and a delay', {
      restore_command: restoreFrom('a'),
      archive_cleanup_command: 'true %r',
      recovery_min_apply_delay: '1s',
    })
    await change('several hosts', { host: '127.0.0.1,localhost' })
    await change('several hosts without a slot', { primary_slot_name: null })
    await change('only the archive', { host: null, port: null })
    await change('only the source', {
      ...source,
      restore_command: null,
      archive_cleanup_command: null,
      recovery_min_apply_delay: null,
    })
    await scene.step('values for each role, and a recovery_conf', () =>
      scene.patch(leader, {
        postgresql: {
          parameters_standby_leader: { work_mem: '11MB' },
          parameters_primary: { work_mem: '12MB' },
          parameters_replica: { work_mem: '13MB' },
          recovery_conf: { restore_command: restoreFrom('b') },
        },
      }),
    )
    await change('a restore_command above that of recovery_conf', { restore_command: restoreFrom('c') })
    await scene.step('the standby leader restarts', () => scene.restart(leader))
    await scene.step('the cluster is promoted', async () => {
      await scene.patch(leader, { standby_cluster: null })
      await untilTrue(leader, 'NOT pg_is_in_recovery()')
    })
  },
}
