// Servers whose data the agent has not made: running ones that it adopts, and those of a custom bootstrap.
import { type Layout, makeDebianFiles, useDebianLayout } from '../../harness/layout.ts'
import { type ConfigDocument, type Member, REPLICATION, SUPERUSER } from '../../harness/member.ts'
import { asUser, serverUser } from '../../harness/server-user.ts'
import { query } from '../../harness/sql.ts'
import { append, section } from '../../runbooks/site.ts'
import { INITDB, type Outcome, type Scenario, type Scene } from './scene.ts'
import { streamsFrom } from './standbys.ts'

const RULES =
  'local all all trust\\nlocal replication all trust\\nhost all all 127.0.0.1/32 md5\\nhost replication all 127.0.0.1/32 md5\\n'

const psql = ({ folder, pgPort }: Member, statement: string): string =>
  `psql -X -h ${folder} -p ${pgPort} -U postgres -c "${statement}"`

/** Gives a data directory the configuration that a DBA has written, in the member's layout, and starts its server. */
async function startByHand(
  scene: Scene,
  member: Member,
  settings: Readonly<Record<string, string | number>>,
): Promise<void> {
  const { dataDir, configDir, folder, pgPort } = member
  const access = {
    port: pgPort,
    listen_addresses: '127.0.0.1',
    unix_socket_directories: folder,
    unix_socket_permissions: '0700',
  }
  const all = { ...access, fsync: 'off', dynamic_shared_memory_type: 'mmap', shared_buffers: '20MB', ...settings }
  await scene.sh(`rm -f ${configDir}/postgresql.base.conf ${dataDir}/postgresql.conf ${dataDir}/pg_hba.conf
    printf "${RULES}" > ${configDir}/pg_hba.conf`)
  append(
    `${configDir}/postgresql.conf`,
    Object.entries(all)
      .map(([name, value]) => `${name} = '${value}'\n`)
      .join(''),
  )
  await scene.sh(`pg_ctl -D ${dataDir} -l ${folder}/by-hand.log -o --config-file=${configDir}/postgresql.conf start`)
}

function adoption(name: string, layout: Layout): Scenario {
  return {
    name,
    layout,
    async play(scene) {
      const [primary, standby] = [await scene.member('n1'), await scene.member('n2')]
      const own = { max_connections: 150, max_prepared_transactions: 5, wal_level: 'logical', work_mem: '9MB' }
      for (const member of [primary, standby]) {
        delete section(member, 'postgresql')['pg_hba']
        member.writeConfig()
      }
      await scene.sh(`initdb -D ${primary.dataDir} -U postgres ${INITDB.join(' ')}`)
      await startByHand(scene, primary, own)
      await scene.sh(`${psql(primary, `ALTER ROLE postgres PASSWORD '${SUPERUSER.password}'`)}
        ${psql(primary, `CREATE ROLE ${REPLICATION.username} LOGIN REPLICATION PASSWORD '${REPLICATION.password}'`)}
        ${psql(primary, "ALTER SYSTEM SET temp_buffers = '10MB'")}
        PGPASSWORD=${REPLICATION.password} pg_basebackup -h 127.0.0.1 -p ${primary.pgPort} -U ${REPLICATION.username} -D ${standby.dataDir} -R -N -c fast`)
      await startByHand(scene, standby, { ...own, restore_command: 'false', recovery_min_apply_delay: '1s' })
      await streamsFrom(standby, primary)
      const adopt = (member: Member, start: () => Promise<void>): Promise<unknown> =>
        scene.step(`an agent adopts ${member.name}`, async () => {
          const postmaster = member.postmasterPid()
          await start()
          return async () => ({
            [`${member.name} postmaster`]: member.postmasterPid() === postmaster ? 'the same' : 'another',
          })
        })
      await adopt(primary, () => scene.lead(primary))
      await adopt(standby, () => standby.start())
      await scene.step('a dynamic change', () =>
        scene.patch(primary, { postgresql: { parameters: { work_mem: '5MB' } } }),
      )
      await scene.step('the standby restarts', () => scene.restart(standby))
      await scene.step('the primary restarts', () => scene.restart(primary))
      await scene.step('the dynamic change is removed', () =>
        scene.patch(primary, { postgresql: { parameters: { work_mem: null } } }),
      )
    },
  }
}

export const ADOPTION = adoption('adoption', 'plain')
export const DEBIAN_ADOPTION = adoption('adoption-debian', 'debian')

const FORMER_PASSWORD = `former-${SUPERUSER.password}`

/** Leaves a base backup, an archive with a restore point, and other passwords than the configured ones. */
async function makeBackup(scene: Scene, source: Member): Promise<void> {
  const archive = scene.path('archive')
  source.writeConfig()
  await scene.sh(`mkdir ${archive}; initdb -D ${source.dataDir} -U postgres ${INITDB.join(' ')}`)
  await startByHand(scene, source, { max_connections: 150, archive_mode: 'on', archive_command: `cp %p ${archive}/%f` })
  await scene.sh(`${psql(source, `ALTER ROLE postgres PASSWORD '${FORMER_PASSWORD}'`)}
    ${psql(source, `CREATE ROLE ${REPLICATION.username} LOGIN PASSWORD '${FORMER_PASSWORD}'`)}
    pg_basebackup -h ${source.folder} -p ${source.pgPort} -U postgres -D ${scene.path('backup')} -N -c fast
    sed -i /^archive_/d ${scene.path('backup')}/postgresql.conf
    ${psql(source, 'CREATE TABLE before_target ()')}
    ${psql(source, "SELECT pg_create_restore_point('target')")}
    ${psql(source, 'CREATE TABLE after_target ()')}
    ${psql(source, 'SELECT pg_switch_wal()')}
    pg_ctl -D ${source.dataDir} stop`)
}

async function loginsAndTables(member: Member): Promise<Outcome> {
  const users = Object.values(section(member, 'postgresql', 'authentication')) as readonly {
    username: string
    password: string
  }[]
  const accepted: string[] = []
  for (const { username: user, password: configured } of users)
    for (const [kind, password] of Object.entries({ configured, former: FORMER_PASSWORD })) {
      const isRefused = await query({ ...member.server, user, password }, 'SELECT').then(
        () => false,
        (error: { code?: string }) => error.code?.startsWith('28') || Promise.reject(error as Error),
      )
      if (!isRefused) accepted.push(`${user} ${kind}`)
    }
  const [row] = await member.sql(
    "SELECT coalesce(string_agg(relname, ' ' ORDER BY relname), 'none') AS names FROM pg_stat_user_tables",
  )
  return {
    [`${member.name} passwords that work`]: accepted.join(', '),
    [`${member.name} tables`]: String(row?.['names']),
  }
}

export const CUSTOM_BOOTSTRAP: Scenario = {
  name: 'custom-bootstrap',
  async play(scene) {
    await makeBackup(scene, await scene.member('source'))
    const restore_command = `cp ${scene.path('archive')}/%f %p`
    /** Prepares a member that bootstraps a cluster of its own by restoring the backup. */
    const restored = async (name: string, method: ConfigDocument, more = ':'): Promise<Member> => {
      const member = await scene.member(name, name)
      const script = `${member.folder}/restore.sh`
      member.writeConfig()
      append(script, `cp -a ${scene.path('backup')}/. ${member.dataDir} && cd ${member.dataDir} && ${more}\n`)
      Object.assign(section(member, 'bootstrap'), {
        method: 'restore',
        restore: { command: `sh ${script}`, no_params: true, ...method },
      })
      return member
    }
    const begin = async (title: string, member: Member): Promise<void> => {
      await scene.step(title, async () => {
        await scene.lead(member)
        return () => loginsAndTables(member)
      })
    }
    const restartAndEnd = async (member: Member, ...others: readonly Member[]): Promise<void> => {
      await scene.step(`${member.name} restarts`, () => scene.restart(member))
      for (const one of [member, ...others]) await one.killHost()
    }

    const target = { restore_command, recovery_target_name: 'target' }
    const pitr = await restored('pitr', { recovery_conf: { ...target, recovery_target_action: 'promote' } })
    await begin("a recovery to a target, with a lower limit than the backup's", pitr)
    const replica = await scene.member('replica', 'pitr')
    await scene.step('a replica joins', () => replica.start())
    await restartAndEnd(pitr, replica)

    const byTool = `touch recovery.signal && echo "restore_command = '${restore_command}'" >> postgresql.auto.conf`
    const kept = await restored('kept', { keep_existing_recovery_conf: true }, byTool)
    delete section(kept, 'postgresql')['pg_hba']
    await begin("the tool's recovery settings, and the backup's access rules", kept)
    await restartAndEnd(kept)

    const plain = await restored('plain', {}, 'touch standby.signal')
    append(`${plain.folder}/own_hba.conf`, 'local all all trust\nhost all all 127.0.0.0/8 md5\n')
    section(plain, 'postgresql', 'parameters')['hba_file'] = `${plain.folder}/own_hba.conf`
    section(plain, 'bootstrap', 'dcs', 'postgresql', 'parameters')['max_connections'] = 150
    await begin('no recovery settings, and an hba_file elsewhere', plain)
    await restartAndEnd(plain)

    const debian = await restored('debian', { recovery_conf: { restore_command } })
    const directories = { dataDir: debian.dataDir, configDir: `${debian.folder}/etc-postgresql` }
    useDebianLayout(debian.config, directories)
    asUser(serverUser(), () => makeDebianFiles(directories))
    section(debian, 'bootstrap', 'dcs', 'postgresql', 'parameters')['max_connections'] = 150
    await begin("a recovery to the end of the archive, in Debian's layout", debian)
    await restartAndEnd(debian)
  },
}
