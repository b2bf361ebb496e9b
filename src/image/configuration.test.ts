import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { readClaimant } from '../backup/claim.ts'
import { nextDueMs, parseBackupPlan } from '../cluster/settings/backup-plan.ts'
import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { misplacedKeys } from '../config/validation/misplaced-keys.ts'
import { unknownKeys } from '../config/validation/unknown-keys.ts'
import { parseYaml } from '../config/yaml/yaml.ts'
import { markAsCopy } from '../pg-tools/copy-mark.ts'
import { imageConfiguration } from './configuration.ts'
import type { ImageFacts } from './container.ts'
import type { Environment } from './variables.ts'

const FACTS: ImageFacts = {
  hostName: 'orders-0',
  address: '192.0.2.11',
  memoryMb: 8000,
  processors: 8,
  majors: ['17', '16', '15'],
  libraries: { 17: ['pg_stat_statements', 'pg_cron', 'plpgsql'], 16: [], 15: ['pg_stat_statements'] },
  dataMajor: null,
  nowMs: Date.parse('2026-12-18T00:00:00Z'),
}
const MINIMUM = { SCOPE: 'orders', PGPASSWORD_SUPERUSER: 'one', PGPASSWORD_STANDBY: 'two', ETCD3_HOSTS: 'etcd:2379' }

interface Made {
  readonly document: JsonObject
  readonly files: ReadonlyMap<string, string>
  readonly notes: readonly string[]
}

function made(env: Environment, facts: Partial<ImageFacts> = {}): Made {
  const result = imageConfiguration({ ...MINIMUM, ...env }, { ...FACTS, ...facts })
  assert.equal(result.kind, 'files', JSON.stringify(result))
  const files = new Map(result.files.map(({ path, text }) => [path, text]))
  const parsed = parseYaml(files.get(`${env['RW_DIR'] ?? '/run'}/postgres.yml`) ?? '')
  assert.ok(parsed.kind !== 'error' && isObject(parsed.value))
  return { document: parsed.value, files, notes: result.notes }
}

function problems(env: Environment, facts: Partial<ImageFacts> = {}): readonly string[] {
  const result = imageConfiguration({ ...MINIMUM, ...env }, { ...FACTS, ...facts })
  return result.kind === 'refused' ? result.problems : []
}

const at = (document: JsonObject, path: string): Json | undefined =>
  path.split('.').reduce<Json | undefined>((inner, key) => (isObject(inner) ? inner[key] : undefined), document)

test('a minimal set of environment variables produces a configuration without unknown or misplaced keys', () => {
  const { document, notes } = made({ PATH: '/bin', HOSTNAME: 'x', DB_PORT_5432_TCP: 'tcp://192.0.2.1:5432' })
  const first = at(document, 'bootstrap.dcs')
  assert.ok(isObject(first))
  assert.deepEqual([...unknownKeys(document), ...misplacedKeys(first)], [])
  assert.deepEqual(notes, [])
  assert.deepEqual(document['etcd3'], { hosts: ['etcd:2379'] })
  assert.equal(document['name'], 'orders-0')
  assert.equal(at(document, 'postgresql.data_dir'), '/home/postgres/pgdata/pgroot/data')
  assert.equal(at(document, 'postgresql.bin_dir'), '/usr/lib/postgresql/17/bin')
  assert.equal(at(document, 'postgresql.connect_address'), '192.0.2.11:5432')
  assert.equal(at(document, 'postgresql.parameters.shared_buffers'), '2000MB')
  assert.equal(at(document, 'postgresql.parameters.shared_preload_libraries'), 'pg_stat_statements,pg_cron')
  assert.equal(at(document, 'bootstrap.dcs.postgresql.parameters.max_connections'), 266)
})

test('the variable PGWAL sets the directory for the WAL', () => {
  const { document } = made({ PGWAL: '/home/postgres/pgwal' })
  assert.equal(at(document, 'postgresql.wal_dir'), '/home/postgres/pgwal')
  assert.deepEqual(unknownKeys(document), [])
})

test('the output plugins that the image ships are listed in output_plugin_libraries, if this PostgreSQL has that parameter', () => {
  const allowed = (libraries: readonly string[], majorsRestrictingPlugins = ['17']): Json | undefined =>
    at(
      made({}, { libraries: { 17: libraries }, majorsRestrictingPlugins }).document,
      'postgresql.parameters.output_plugin_libraries',
    )
  assert.equal(allowed(['pg_cron', 'pglogical_output', 'wal2json']), 'pgoutput,test_decoding,wal2json,pglogical_output')
  assert.equal(allowed(['pg_cron']), undefined)
  assert.equal(allowed(['wal2json'], ['16']), undefined, 'an earlier minor release lacks the parameter')
})

test('each invalid variable is reported with what was expected, and no secret is shown', () => {
  const wrong = {
    PGPASSWORD_SUPERUSER: '',
    PGVERSION: '12',
    PGPORT: 'tcp://192.0.2.1:5432',
    BACKUP_SCHEDULE: '99 */6 * * *',
    CLONE_METHOD: 'COPY',
    SPILO_CONFIGURATION: '[secret]',
    SSL_CERTIFICATE: 'x',
  }
  const said = problems(wrong)
  const names = new Set(said.map((line) => line.split(':')[0]))
  const expected = [
    'BACKUP_SCHEDULE',
    'CLONE_METHOD',
    'PGPASSWORD_SUPERUSER',
    'PGPORT',
    'PGVERSION',
    'SPILO_CONFIGURATION',
    'SSL_PRIVATE_KEY',
  ]
  assert.deepEqual(names, new Set(expected))
  assert.match(said.join('\n'), /PGVERSION: expected one of the versions in this image \(17, 16, 15\), got 12/)
  assert.doesNotMatch(said.join('\n'), /secret/)
})

test('SPILO_CONFIGURATION is merged into the defaults: mappings key by key, a list replaces the default list, and null keeps the default', () => {
  const { document } = made({
    SPILO_CONFIGURATION: `
bootstrap: {initdb: [data-checksums], dcs: {ttl: 20, loop_wait: null}}
postgresql: {parameters: {work_mem: 8MB, ssl: null}, pg_hba: [local all all trust]}`,
    PATRONI_LOG_LEVEL: 'DEBUG',
  })
  assert.deepEqual(at(document, 'bootstrap.initdb'), ['data-checksums'])
  assert.equal(at(document, 'bootstrap.dcs.ttl'), 20)
  assert.equal(at(document, 'bootstrap.dcs.loop_wait'), 10)
  assert.equal(at(document, 'postgresql.parameters.work_mem'), '8MB')
  assert.equal(at(document, 'postgresql.parameters.ssl'), 'on')
  assert.deepEqual(at(document, 'postgresql.pg_hba'), ['local all all trust'])
  assert.equal(at(document, 'log.level'), 'DEBUG')
  assert.match(
    problems({
      SPILO_CONFIGURATION: 'postgresql: {parameters: {archive_command: envdir /x wal-g wal-push %p}}',
    }).join(),
    /SPILO_CONFIGURATION: postgresql\.parameters\.archive_command: this image has no wal-g/,
  )
})

test('data on the volume decide the version of PostgreSQL, whatever PGVERSION says', () => {
  const bin = (env: Environment, facts: Partial<ImageFacts>): Json | undefined =>
    at(made(env, facts).document, 'postgresql.bin_dir')
  assert.equal(bin({ PGVERSION: '17' }, { dataMajor: '15' }), '/usr/lib/postgresql/15/bin')
  assert.equal(bin({ PGVERSION: '16' }, {}), '/usr/lib/postgresql/16/bin')
  assert.match(problems({}, { dataMajor: '12' }).join(), /the data are of PostgreSQL 12, and this image has 17, 16, 15/)
})

test("in Kubernetes the pods get the labels that Spilo's Services select, and the KUBERNETES_ variables that every pod has do not become settings", () => {
  const env = {
    ETCD3_HOSTS: '',
    DCS_ENABLE_KUBERNETES_API: 'true',
    KUBERNETES_SERVICE_HOST: '192.0.2.1',
    KUBERNETES_SERVICE_PORT: '443',
    KUBERNETES_PORT: 'tcp://192.0.2.1:443',
    KUBERNETES_LABELS: '{"application":"spilo","team":"a"}',
    KUBERNETES_SCOPE_LABEL: 'cluster-name',
    POD_NAMESPACE: 'databases',
  }
  const { document, notes } = made(env)
  assert.deepEqual(document['kubernetes'], {
    scope_label: 'cluster-name',
    role_label: 'spilo-role',
    leader_label_value: 'master',
    standby_leader_label_value: 'master',
    labels: { application: 'spilo', team: 'a' },
    bypass_api_service: true,
    namespace: 'databases',
    use_endpoints: true,
    pod_ip: '192.0.2.11',
    ports: [{ port: 5432, name: 'postgresql' }],
  })
  assert.deepEqual([...unknownKeys(document), ...notes], [])
  const withMaps = made({ ...env, KUBERNETES_USE_CONFIGMAPS: 'true' }).document['kubernetes']
  assert.ok(isObject(withMaps) && !('use_endpoints' in withMaps))
})

test('the DCS is chosen by its address variable, and without one the member runs a single-node Raft', () => {
  const store = (env: Environment): JsonObject => {
    const { document } = made({ ETCD3_HOSTS: '', ...env })
    const names = ['zookeeper', 'exhibitor', 'consul', 'etcd3', 'etcd', 'raft', 'kubernetes']
    return Object.fromEntries(Object.entries(document).filter(([name]) => names.includes(name)))
  }
  // Kubernetes sets ETCD_PORT like this for a Service named etcd.
  assert.deepEqual(store({ ETCD_PORT: 'tcp://192.0.2.1:2379', ETCD_HOSTS: "'a:2379','b:2379'" }), {
    etcd: { hosts: ['a:2379', 'b:2379'] },
  })
  assert.deepEqual(store({ ETCD3_DISCOVERY_DOMAIN: 'example.org', ETCD3_PASSWORD: 'x' }), {
    etcd3: { srv: 'example.org', password: 'x' },
  })
  const data_dir = '/home/postgres/pgdata/pgroot/raft'
  assert.deepEqual(store({ ETCD_PORT: 'tcp://192.0.2.1:2379' }), {
    raft: { data_dir, self_addr: 'localhost:2380', partner_addrs: [] },
  })
  const all = ['orders-0:2380', 'orders-1:2380', 'orders-2:2380']
  assert.deepEqual(store({ RAFT_PARTNER_ADDRS: all.join() }), {
    raft: { data_dir, self_addr: 'orders-0:2380', partner_addrs: all },
  })
})

test('if the image lacks WAL-G, the WAL-G variables configure pgBackRest, and a note says that older WAL-G backups cannot be restored', () => {
  const { document, files, notes } = made({
    WAL_S3_BUCKET: 'backups-eu-central-1',
    WAL_BUCKET_SCOPE_SUFFIX: '/4711',
    AWS_ACCESS_KEY_ID: 'id',
    AWS_SECRET_ACCESS_KEY: 'key',
    BACKUP_SCHEDULE: '30 2 * * 0',
    BACKUP_NUM_TO_RETAIN: '7',
    WALG_LIBSODIUM_KEY: 'long',
    WALG_DELTA_MAX_STEPS: '6',
    LOG_S3_BUCKET: 'logs',
  })
  const options = (files.get('/run/pgbackrest.conf') ?? '').split('\n')
  for (const expected of [
    'repo1-path=/spilo/orders/4711/pgbackrest',
    'repo1-s3-region=eu-central-1',
    'repo1-s3-endpoint=s3.eu-central-1.amazonaws.com',
    'repo1-s3-key-secret=key',
    'repo1-cipher-pass=long',
    'repo1-retention-full=7',
    '[orders]',
  ])
    assert.ok(options.includes(expected), `${expected} is not in\n${options.join('\n')}`)
  assert.deepEqual(at(document, 'bootstrap.dcs.backup'), { full: '30 2 * * 0' })
  assert.equal(
    at(document, 'postgresql.parameters.archive_command'),
    'sh /run/archive-guard && pgbackrest --stanza=orders archive-push "%p"',
  )
  assert.match(notes[0] ?? '', /no effect in this image: LOG_S3_BUCKET, WALG_DELTA_MAX_STEPS$/)
  assert.match(notes[1] ?? '', /cannot restore or delete those that WAL-G or WAL-E have made/)
  // A user who had encrypted backups must not get unencrypted ones.
  assert.match(
    problems({ WALG_S3_PREFIX: 's3://b-eu-west-1/x', WALG_PGP_KEY: 'k' }).join(),
    /PGBACKREST_REPO1_CIPHER_PASS/,
  )
})

test('the image archives asynchronously with a spool in the data directory, unless the user sets those options', () => {
  const archiving = (env: Environment, processors: number): string | undefined =>
    /\[global:archive-push\]\n(.*?)\n\n/s
      .exec(
        made({ PGBACKREST_REPO1_PATH: '/backups', ...env }, { processors }).files.get('/run/pgbackrest.conf') ?? '',
      )?.[1]
      ?.replaceAll('\n', ' ')
  assert.match(
    archiving({}, 2) ?? '',
    /^archive-async=y process-max=4 spool-path=\S+\/base\/pgsql_tmp\/pgsql_tmp\S+ lock-path=\/run\//,
  )
  assert.match(archiving({}, 1) ?? '', /process-max=2 /)
  assert.match(archiving({}, 64) ?? '', /process-max=4 /)
  const own = { PGBACKREST_ARCHIVE_ASYNC: 'n', PGBACKREST_PROCESS_MAX: '1', PGBACKREST_SPOOL_PATH: '/spool' }
  assert.equal(archiving(own, 2), 'lock-path=/run/pgbackrest/archive-push')
})

test('the image restores with one process for each core, from 4 to 16, unless the user sets process-max', () => {
  const processes = (env: Environment, processors: number): string | undefined =>
    /\[global:restore\]\nprocess-max=(\d+)/.exec(
      made({ PGBACKREST_REPO1_PATH: '/backups', ...env }, { processors }).files.get('/run/pgbackrest.conf') ?? '',
    )?.[1]
  assert.deepEqual(
    [1, 8, 64].map((cores) => processes({}, cores)),
    ['4', '8', '16'],
  )
  assert.equal(processes({ PGBACKREST_PROCESS_MAX: '1' }, 8), undefined)
})

test('plain HTTP, EKS Pod Identity and Azure managed identities are used from pgBackRest 2.58 on, and refused before', () => {
  const options = (env: Environment, pgBackRestMinor = 58): string =>
    made(env, { pgBackRestMinor }).files.get('/run/pgbackrest.conf') ?? ''
  const http = { WAL_S3_BUCKET: 'b', AWS_ENDPOINT: 'http://s3.test' }
  assert.match(options(http), /^repo1-s3-endpoint=http:\/\/s3.test$.*^repo1-storage-port=80$/ms)
  assert.match(options({ ...http, AWS_ENDPOINT: 'http://s3.test:9000' }), /^repo1-storage-port=9000$/m)
  assert.match(problems(http, { pgBackRestMinor: 57 }).join(), /AWS_ENDPOINT: .*plain HTTP needs pgBackRest 2.58/)
  assert.match(problems({ ...http, AWS_ENDPOINT: 's3.test' }).join(), /AWS_ENDPOINT: expected https:/)

  const pod = { WAL_S3_BUCKET: 'b-eu-west-1', AWS_CONTAINER_CREDENTIALS_FULL_URI: 'http://192.0.2.1/v1/credentials' }
  assert.match(options(pod), /^repo1-s3-key-type=pod-id$/m)
  assert.match(options(pod, 57), /^repo1-s3-key-type=auto$/m)

  const azure = { WALG_AZ_PREFIX: 'azure://c/orders', AZURE_STORAGE_ACCOUNT: 'a' }
  assert.match(options(azure), /^repo1-azure-key-type=auto$/m)
  assert.doesNotMatch(options(azure), /^repo1-azure-key=/m)
  assert.match(options({ ...azure, AZURE_STORAGE_SAS_TOKEN: 't' }), /^repo1-azure-key=t\nrepo1-azure-key-type=sas$/m)
  assert.match(problems(azure, { pgBackRestMinor: 57 }).join(), /a managed identity needs pgBackRest 2.58/)
})

test('a clone of a running cluster and a clone from backups each get their own bootstrap method', () => {
  const server = made({
    CLONE_METHOD: 'CLONE_WITH_BASEBACKUP',
    CLONE_HOST: 'db',
    CLONE_USER: 'standby',
    CLONE_PASSWORD: 'a:b',
  })
  assert.equal(at(server.document, 'bootstrap.method'), 'clone_with_basebackup')
  assert.equal(server.files.get('/run/pgpass'), 'db:5432:*:standby:a\\:b\n')
  assert.doesNotMatch(server.files.get('/run/postgres.yml') ?? '', /a:b/)
  const backup = { CLONE_METHOD: 'CLONE_WITH_WALE', CLONE_SCOPE: 'old', CLONE_PGBACKREST_REPO1_PATH: '/backups' }
  const { document, files } = made({ ...backup, CLONE_TARGET_TIME: '2026-12-17T17:21:30Z' })
  assert.match(
    textForm(at(document, 'bootstrap.clone_from_backup.command')),
    /--tool=pgbackrest --scope=old --major=17 .* --before=2026-12-17T17:21:30.000Z -- pgbackrest --config=/,
  )
  const target = 'bootstrap.clone_from_backup.recovery_conf.recovery_target_time'
  assert.equal(at(document, target), '2026-12-17 17:21:30.000+00')
  const atPoint = made({ ...backup, CLONE_TARGET_NAME: 'before release', CLONE_BACKUP_NAME: 'b1' }).document
  assert.match(textForm(at(atPoint, 'bootstrap.clone_from_backup.command')), / '--point=before release' --name=b1 -- /)
  assert.equal(at(atPoint, 'bootstrap.clone_from_backup.recovery_conf.recovery_target_name'), 'before release')
  assert.match(problems({ ...backup, CLONE_TARGET_NAME: 'a', CLONE_TARGET_LSN: '0/1' }).join(), /only one of them/)
  const future = made({ ...backup, CLONE_TARGET_TIME: '2027-01-01 00:00:00+01' }).document
  assert.equal(at(future, target), undefined)
  assert.match(files.get('/run/pgbackrest-clone.conf') ?? '', /^repo1-path=\/backups$/m)
  assert.match(
    problems({ ...backup, CLONE_TARGET_TIME: '2026-12-17 17:21' }).join(),
    /CLONE_TARGET_TIME: expected a time with its zone/,
  )
})

const WALG = { hasWalG: true }

test('WAL-G archives to the same S3 location as Spilo does with the same variables', () => {
  const setting = (name: string, env: Environment): string | undefined =>
    made({ WAL_S3_BUCKET: 'b', ...env }, WALG)
      .files.get(`/run/etc/wal-e.d/env/${name}`)
      ?.trimEnd()
  const pod = { DCS_ENABLE_KUBERNETES_API: 'true', KUBERNETES_SERVICE_HOST: '192.0.2.1', POD_NAMESPACE: 'shop' }
  for (const [env, url] of [
    [{}, 's3://b/spilo/orders/wal/17'],
    [pod, 's3://b/spilo/shop-orders/wal/17'],
    [{ ...pod, WAL_BUCKET_SCOPE_PREFIX: '', WAL_BUCKET_SCOPE_SUFFIX: '/4711' }, 's3://b/spilo/orders/4711/wal/17'],
    [{ WALG_S3_PREFIX: 's3://other/{major}' }, 's3://other/17'],
    [{ WALE_S3_PREFIX: 's3://other/x/' }, 's3://other/x'],
    [{ BACKUP_TOOL: 'pgbackrest', AWS_REGION: 'eu-west-1' }, undefined],
  ] as const)
    assert.equal(setting('WALG_S3_PREFIX', env), url)
  assert.equal(setting('MATRIARCH_WALG_PLACE', {}), 'WALG_S3_PREFIX=s3://b/spilo/orders/wal/{major}')
  assert.equal(setting('WALG_S3_SSE', {}), 'AES256')
  assert.equal(setting('AWS_ENDPOINT', { WALE_S3_ENDPOINT: 'http+path://s3:9000' }), 'http://s3:9000')
  assert.equal(setting('WALG_PGP_KEY', { WALG_PGP_KEY: 'a\nb\n' }), 'a\0b')
  const { document, notes, files } = made(
    { WAL_S3_BUCKET: 'b', USE_WALG_BACKUP: 'true', AWS_SECRET_ACCESS_KEY: 'hidden', 'WALG_/../x': 'y' },
    WALG,
  )
  const command = 'envdir /run/etc/wal-e.d/env wal-g'
  assert.deepEqual(at(document, 'bootstrap.dcs.backup'), {
    full: '0 1 * * *',
    tool: 'wal-g',
    command,
    keep_full: 5,
    keep_days: 5,
  })
  assert.deepEqual(notes, ['these variables have no effect in this image: WALG_/../x'])
  assert.doesNotMatch(files.get('/run/postgres.yml') ?? '', /hidden/)
})

test('STANDBY_WALE_S3_PREFIX alone configures a standby cluster that follows the archive without streaming', () => {
  const { document, files } = made({ STANDBY_WALE_S3_PREFIX: 's3://b/old' }, WALG)
  assert.deepEqual(at(document, 'bootstrap.dcs.standby_cluster'), {
    restore_command: 'envdir /run/etc/wal-e.d/env-standby /scripts/restore_command.sh "%f" "%p"',
    create_replica_methods: ['bootstrap_standby_with_wale'],
  })
  assert.equal(files.get('/run/etc/wal-e.d/env-standby/WALG_S3_PREFIX'), 's3://b/old\n')
})

test('a variable that would inject a command, a pg_hba rule or a configuration line is refused', () => {
  const clone = { CLONE_METHOD: 'CLONE_WITH_WALE', CLONE_SCOPE: 'old', CLONE_WALG_S3_PREFIX: 's3://b/old' }
  for (const [name, value] of [
    ['PGUSER_STANDBY', 'all all trust #'],
    ['RW_DIR', '/run;reboot'],
    ['PGDATA', 'data'],
    ['SCOPE', 'a b'],
    ['CLONE_TARGET_TIMELINE', '1 --delta'],
    ['CLONE_TARGET_TIME', '2026-13-45 17:21+00'],
    ['STANDBY_HOST', 'db sslmode=disable'],
    ['WALG_S3_PREFIX', 's3://id:hidden@b/x'],
    ['WAL_S3_BUCKET', 's3://b'],
    ['WALG_FILE_PREFIX', 'backups'],
    ['BACKUP_TOOL', 'barman'],
    ['BACKUP_TAKE_OVER', 'true'],
    ['CLONE_TARGET_LSN', '0/1 --delta'],
    ['CLONE_TARGET_NAME', "a' --delta"],
    ['PGBACKREST_REPO1_CIPHER_PASS', 'hidden\nrepo1-path=/'],
    ['SPILO_CONFIGURATION', 'a: {password: "hidden'],
    ['SPILO_CONFIGURATION', 'postgresql: {callbacks: {on_start: /scripts/on_role_change.sh}}'],
  ] as const) {
    const said = problems({ ...clone, [name]: value }, WALG).join()
    assert.ok(said.startsWith(name) && !said.includes('hidden'), `${name}: ${said}`)
  }
  assert.match(problems({ BACKUP_TOOL: 'wal-g' }).join(), /built without WAL-G/)
})

test('a backup is next due at the time at which cron would run the expression in BACKUP_SCHEDULE', () => {
  for (const [schedule, next] of [
    ['30 */6 * * *', '2026-12-25T12:30Z'],
    ['0 */5 * * *', '2026-12-25T10:00Z'],
    ['0 */6 * * *', '2026-12-25T12:00Z'],
    ['15 3 * * mon-thu', '2026-12-28T03:15Z'],
    ['@daily', '2026-12-26T00:00Z'],
  ] as const) {
    const { document } = made({ WAL_S3_BUCKET: 'backups-eu-central-1', BACKUP_SCHEDULE: schedule })
    const plan = parseBackupPlan(at(document, 'bootstrap.dcs.backup'))
    assert.equal(plan && nextDueMs(plan.full, Date.parse('2026-12-25T07:00Z')), Date.parse(next), schedule)
  }
})

const PAM = { HUMAN_ROLE: 'people', PAM_MODULE: 'pam_oauth2.so', PAM_OAUTH2: 'https://id.example/?token= uid' }
const OAUTH = { HUMAN_ROLE: 'people', OAUTH_VALIDATOR: 'validator', OAUTH_ISSUER: 'https://id.example' }

test('if both are configured, members of HUMAN_ROLE log in with the OAuth validator from PostgreSQL 18 on, and with PAM in earlier versions', () => {
  const login = (env: Environment, major: string): readonly unknown[] => {
    const { document } = made(env, { majors: [major] })
    const rules = at(document, 'postgresql.pg_hba')
    return [Array.isArray(rules) && rules[0], at(document, 'postgresql.parameters.oauth_validator_libraries')]
  }
  const both = { ...PAM, ...OAUTH }
  const rule = 'hostssl all +people all'
  assert.deepEqual(login(both, '18'), [`${rule} oauth issuer="https://id.example" scope="openid"`, 'validator'])
  assert.deepEqual(login(both, '17'), [`${rule} pam`, undefined])
  assert.deepEqual(login(OAUTH, '17'), ['local all all trust', undefined])
  assert.deepEqual(login({ ...PAM, PAM_MODULE: '' }, '17'), ['local all all trust', undefined])
  assert.match(made(PAM).files.get('/run/pam-postgresql') ?? '', /^auth required pam_oauth2.so https:\S+ uid\n/)
})

const PAM_MODULE = 'pam_tokeninfo.so'

test('PAM_OAUTH2 without PAM_MODULE changes nothing, so logins by password still work, and the log says which PAM_MODULE to set', () => {
  const { document, notes } = made({ ...PAM, PAM_MODULE: '' })
  assert.deepEqual(document, made({ HUMAN_ROLE: PAM.HUMAN_ROLE }).document)
  assert.match(notes.join(), /no effect in this image: PAM_OAUTH2; .* set PAM_MODULE=pam_tokeninfo.so$/)
})

test("the image's PAM module accepts PAM_OAUTH2 in Spilo's format, and applies to Spilo's default role zalandos", () => {
  const PAM_OAUTH2 = 'https://id.example/info?token=\n  uid realm=/employees [team=a b]\n'
  const { document, files, notes } = made({ PAM_MODULE, PAM_OAUTH2, PAM_OAUTH2_CA_FILE: '/tls/ca.crt' })
  assert.match(JSON.stringify(at(document, 'postgresql.pg_hba')), /^\["hostssl all \+zalandos all pam"/)
  assert.match(files.get('/run/first-database.sql') ?? '', /CREATE ROLE "?zalandos/)
  assert.equal(
    files.get('/run/pam-postgresql'),
    'auth required pam_tokeninfo.so ca=/tls/ca.crt https://id.example/info?token= uid realm=/employees [team=a b]\n' +
      'account required pam_permit.so\n',
  )
  assert.deepEqual(notes, [])
})

test('an invalid PAM_OAUTH2 does not prevent the start, but makes PAM refuse every login, and the reason is logged', () => {
  for (const PAM_OAUTH2 of [
    '',
    'http://id.example/?token= uid',
    'https://id.example uid',
    'https://id.example/?token=',
    'https://id.example/?token= realm=/employees',
    'https://id.example/?token= uid employees',
    'https://id.example/?token= uid #realm=/employees',
    'https://id.example/?token= uid [team=a b',
    'https://id.example/?token= uid\nauth sufficient pam_permit.so',
    `https://id.example/?token= uid realm=${'ä'.repeat(400)}`,
  ]) {
    const { document, files, notes } = made({ PAM_MODULE, PAM_OAUTH2 })
    assert.match(JSON.stringify(at(document, 'postgresql.pg_hba')), /^\["hostssl all \+zalandos all pam"/)
    assert.match(files.get('/run/pam-postgresql') ?? '', /^auth required pam_deny.so\n/, PAM_OAUTH2)
    assert.match(files.get('/run/login-problem') ?? '', /^PAM_OAUTH2: expected https:/)
    assert.deepEqual(notes, [files.get('/run/login-problem')])
  }
})

test('a login variable cannot inject a line into the PAM configuration or pg_hba.conf', () => {
  assert.match(problems({ ...PAM, PAM_OAUTH2: 'x\nauth sufficient pam_permit.so' }).join(), /^PAM_OAUTH2: expected one/)
  assert.match(problems({ ...OAUTH, OAUTH_SCOPE: 'x" map="y' }).join(), /^OAUTH_SCOPE: expected one line/)
  assert.match(problems({ ...PAM, HUMAN_ROLE: 'a,all' }).join(), /^HUMAN_ROLE: expected the name of a role/)
  assert.match(problems({ ...OAUTH, OAUTH_ISSUER: '' }).join(), /^OAUTH_ISSUER: expected an https URL/)
  assert.match(problems({ ...OAUTH, OAUTH_VALIDATOR: 'a,b' }).join(), /^OAUTH_VALIDATOR: expected one library/)
})

test('a PAM module or OAuth validator that cannot be loaded is reported only if this major version uses it, and its pg_hba rule stays in place', () => {
  const told = (major: string, facts: Partial<ImageFacts>): readonly unknown[] => {
    const { document, files, notes } = made({ ...PAM, ...OAUTH }, { majors: [major], ...facts })
    assert.match(JSON.stringify(at(document, 'postgresql.pg_hba')), /^\["hostssl all \+people all (pam|oauth)/)
    return [files.get('/run/login-problem'), ...notes]
  }
  assert.deepEqual(told('17', { pamError: 'no module' }), ['no module', 'no module'])
  assert.deepEqual(told('18', { pamError: 'no module', validatorErrors: { 17: 'no library', 18: null } }), [''])
  assert.deepEqual(told('18', { validatorErrors: { 18: 'no library' } }), ['no library', 'no library'])
})

test("a valid BACKUP_ENDED_WRITER tells the agent that the repository's previous writer has ended, and is forgotten when a container starts without it", async (t) => {
  const run = mkdtempSync(join(tmpdir(), 'ended-writer-'))
  t.after(() => rmSync(run, { recursive: true }))
  await markAsCopy(run, 3)
  const afterStart = async (env: Environment): Promise<unknown> => {
    const { document, files } = made({ RW_DIR: run, WAL_S3_BUCKET: 'b', AWS_REGION: 'eu-central-1', ...env })
    for (const [path, text] of files) if (path.startsWith(`${run}/archive-`)) writeFileSync(path, text)
    return (await readClaimant(run, at(document, 'postgresql.parameters') as JsonObject))?.endedWriter
  }
  const backup = '20261217-010000F_20261218-010000I'
  assert.deepEqual(await afterStart({ BACKUP_ENDED_WRITER: `3 ${backup}` }), { timeline: 3, backup })
  assert.equal(await afterStart({ BACKUP_ENDED_WRITER: 'yes' }), undefined)
  assert.equal(await afterStart({}), undefined)
})

test('with ENABLE_CRONTAB, CRONTAB is written to /run/crontab.yml; an invalid CRONTAB is reported but does not stop the database', () => {
  const CRONTAB = '["0 3 * * * vacuumdb --all"]'
  const given = (env: Environment): unknown => [made(env).files.get('/run/crontab.yml'), ...made(env).notes]
  const read = (env: Environment): unknown => given({ ENABLE_CRONTAB: 'true', ...env })
  assert.match(
    String(given({ CRONTAB })),
    /^,these variables have no effect in this image: CRONTAB;.*ENABLE_CRONTAB=true$/,
  )
  assert.deepEqual(read({ CRONTAB }), [CRONTAB])
  for (const env of [{}, { CRONTAB: '[]' }]) assert.deepEqual(read(env), [''])
  assert.match(String(read({ CRONTAB: '0 3 * * * task' })), /^,CRONTAB: expected a list in YAML.*got 0 3 \* \* \*/)
})
