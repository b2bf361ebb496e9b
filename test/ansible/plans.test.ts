// The role's decisions, without hosts: its pure filters, and take-turn.py against a matriarchctl that prints a given state.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { supportOf } from '../../src/backup/core/tool-versions.ts'

const ROLE = 'ansible/roles/matriarch'
const venv = process.env['MATRIARCH_ANSIBLE']
const skip = !venv && './check --only ansible installs it'

function call(module: string, name: string, ...args: unknown[]) {
  const script = `import json, sys, ${module}; print(json.dumps(${module}.${name}(*json.load(sys.stdin))))`
  const options = { cwd: `${ROLE}/filter_plugins`, input: JSON.stringify(args), encoding: 'utf8' } as const
  return JSON.parse(execFileSync(`${venv}/bin/python3`, ['-B', '-c', script], options))
}

describe('the inventory beside the cluster', { skip }, () => {
  const at = (n: number): string => `192.0.2.1${n}`
  const host = (n: number, state = 'member') => ({ name: `db${n}`, address: at(n), argument: `db${n}=${at(n)}`, state })
  const server = (n: number, more = {}) => ({
    name: `db${n}`,
    address: at(n),
    answers: true,
    is_awaited: false,
    ...more,
  })
  const dead = server(2, { answers: false })
  const plan = (hosts: unknown[], others: unknown[], remove: string[] = [], more = {}) => {
    const cluster = { leader: 'db1', admitted: [], witnesses: [], servers: [server(1), server(3), ...others], ...more }
    return call('matriarch_membership', 'membership', [host(1), host(3), ...hosts], cluster, remove)
  }
  const commands = ({ refusals, remove, join }: Record<string, string[][]>) => [refusals, remove, join]

  test('a removal is refused if another member is unlisted, the named one runs, or nobody leads', () => {
    assert.match(plan([host(4, 'new')], [dead], ['db9']).refusals[0], /db2 at 192.0.2.12, which the inventory lacks/)
    assert.match(plan([], [server(2)], ['db2']).refusals[0], /Its agent runs/)
    assert.match(plan([], [dead], ['db2'], { leader: null }).refusals[0], /no leader/)
  })

  test('an unlisted member stops the run, with or without a new server', () => {
    for (const [hosts, others] of [
      [[], [dead]],
      [[], [server(2)]],
      [[host(4, 'new')], [dead]],
      [[host(4, 'new')], [server(2)]],
      [
        [host(5), host(4, 'new')],
        [dead, server(5)],
      ],
    ] as const) {
      const { refusals, ...rest } = plan([...hosts], [...others])
      assert.match(refusals.join(), /db2 at 192.0.2.12, which the inventory lacks.*matriarch_remove=192.0.2.12/)
      assert.deepEqual(rest, { remove: [], join: [], leaving: [], addresses: [] })
    }
  })

  test('a named host is replaced by a new one, preferably the one at its address, or else removed', () => {
    assert.deepEqual(commands(plan([], [{ ...dead, name: null }], [at(2)])), [[], [at(2)], []])
    assert.deepEqual(commands(plan([host(4, 'new'), host(2, 'new')], [dead], ['db2'])), [
      [],
      [],
      [
        ['replace', at(2), `db2=${at(2)}`],
        ['add', `db4=${at(4)}`],
      ],
    ])
  })

  test('a reporting replica joins as one', () => {
    const { join } = plan([host(2), { ...host(4, 'new'), is_reporting: true }], [server(2)])
    assert.deepEqual(join, [['add', 'db4=192.0.2.14', '--reporting']])
  })

  test('a server that has lost its disk is refused until it is named', () =>
    assert.match(plan([host(2, 'new')], [dead]).refusals[0], /that host is empty.*sets it up again/))

  test('an interrupted replacement goes on, and the variable does nothing after a finished one', () => {
    const awaited = server(4, { name: null, answers: false, is_awaited: true })
    const [add, replace] = [[['add', `db4=${at(4)}`]], [['replace', at(2), `db4=${at(4)}`]]]
    assert.deepEqual(commands(plan([host(4, 'new')], [], [at(2)], { admitted: [at(2)] })), [[], [], replace])
    assert.deepEqual(commands(plan([host(4, 'new')], [awaited], [at(2)])), [[], [], add])
    assert.deepEqual(commands(plan([host(4, 'pending')], [awaited], [at(2)])), [[], [], []])
    assert.deepEqual(commands(plan([host(2)], [server(2)], ['db2'], { admitted: [at(2)] })), [[], [], []])
  })

  test('while no member can be asked, an addition and a removal are refused', () => {
    const blind = (remove: string[]) =>
      call('matriarch_membership', 'membership', [host(1), host(4, 'new')], null, remove)
    assert.match(blind([]).refusals[0], /No member can tell/)
    assert.match(blind(['db2']).refusals[0], /No member can tell/)
  })
})

describe('the lists of servers', { skip }, () => {
  const edit = (text: string): string => call('matriarch_lists', 'router_with', text, 'a', ['192.0.2.1', 'fd00::2'])

  test("only the cluster's own lists change, and comments stay", () => {
    const file = (block: string, flow: string): string =>
      `# mine\nclusters:\n  a:\n    members:\n    - ${block} # last\n    hold_limit: 50\n  b:\n    members: [https://192.0.2.7:8008]\n    partner: {cluster: a, members: ${flow}}\n`
    assert.equal(
      edit(file('https://192.0.2.9:8008', '[https://192.0.2.9:8008]')),
      file(
        '"https://192.0.2.1:8008"\n    - "https://[fd00::2]:8008"',
        '["https://192.0.2.1:8008", "https://[fd00::2]:8008"]',
      ),
    )
  })

  test('a list with DNS names or an anchor, and a file that is no YAML, stay as they are', () => {
    for (const members of ['[https://db1.example.com:8008]', '&all [https://192.0.2.9:8008]', '[['])
      assert.equal(edit(`clusters: {a: {members: ${members}}}`), `clusters: {a: {members: ${members}}}`)
  })
})

describe('the turn of a server', { skip }, () => {
  const member = (name: string) => ({ name, isLeader: name === 'db1', state: 'streaming', scheduledRestart: null })
  const HEALTHY = {
    verdict: { code: 'writable' },
    settings: { paused: false },
    planned: null,
    problems: [],
    witnesses: [],
    members: ['db1', 'db2', 'db3'].map(member),
    forecasts: ['db1', 'db2', 'db3'].map((host) => ({ host, writes: 'continue' })),
  }
  function turn(words: string, state: object, settings = ''): string {
    const folder = mkdtempSync(join(tmpdir(), 'matriarch-turn-'))
    writeFileSync(join(folder, 'status'), JSON.stringify({ ...HEALTHY, ...state }))
    writeFileSync(join(folder, 'list'), JSON.stringify([{ Member: 'db3', Tags: { nostream: true } }]))
    writeFileSync(join(folder, 'show-config'), settings)
    writeFileSync(join(folder, 'matriarchctl'), `#!/bin/sh\n/bin/cat "${folder}/$1"`, { mode: 0o755 })
    const args = [`${ROLE}/files/take-turn.py`, ...words.split(' ')]
    const { status, stdout, stderr } = spawnSync(`${venv}/bin/python3`, args, {
      env: { PATH: folder },
      encoding: 'utf8',
    })
    rmSync(folder, { recursive: true })
    return `${status} ${stdout}${stderr}`.trim()
  }

  test('the leader comes last', () => {
    assert.deepEqual([turn('next 0 - db1 db3', {}), turn('next 0 - db1', {})], ['0 db3', '0 db1'])
  })

  test('a warning stops the run unless its code is ignored, but no code lets a second host go down', () => {
    const problems = [{ code: 'disk_fills', severity: 'warning', member: 'db3', text: 'it fills' }]
    assert.match(turn('leave 0 - db2', { problems }), /^1 .*db3: it fills.*add disk_fills to matriarch_ignore/)
    assert.equal(turn('leave 0 disk_fills db2', { problems }), '0')
    const members = [member('db1'), member('db2'), { ...member('db3'), state: 'silent' }]
    assert.match(turn('leave 0 member_silent db2', { members }), /^1 db3 is not in service/)
    const witnesses = [{ address: 'w:2380', isConnected: false }]
    assert.match(turn('leave 0 voter_absent db2', { witnesses }), /^1 The witness w:2380 is away/)
    const away = [{ code: 'voter_absent', severity: 'warning', text: 'db1 does not reach a voter' }]
    assert.match(turn('leave 0 voter_absent db2', { problems: away }), /^1 .*does not reach a voter/)
  })

  test('no step waits for a replica that is not going to stream', () => {
    const running = (name: string) => ({ ...member(name), state: 'running' })
    const members = [member('db1'), running('db2'), running('db3')]
    const problems = [{ reason: 'replay_delayed', severity: 'note', member: 'db2' }]
    assert.equal(turn('back 0 - db2', { members, problems }), '0')
    assert.match(turn('back 0 - db2', { members }), /^1 db2 is not in service: its state is running\.$/)
  })

  test('a server stays up unless the forecast says that writes go on without it', () => {
    for (const writes of ['stop', 'unknown'])
      assert.match(turn('leave 0 - db2', { forecasts: [{ host: 'db2', writes, because: 'so' }] }), /^1 .*ithout db2/)
  })

  test('a major upgrade stops the run until it has ended', () => {
    for (const settings of ['upgrade_in_place:\n  phase: upgraded\n', 'upgrade:\n  peer: next\n'])
      assert.match(turn('check 0 - db2', {}, settings), /^1 A major upgrade is under way/)
    const ended = ['upgrade_in_place:\n  phase: called off\n', 'upgrade:\n  finished: true\n  of: old\n']
    for (const settings of ended) assert.equal(turn('check 0 - db2', {}, settings), '0 db1')
  })
})

describe('the versions that apt offers', { skip }, () => {
  function check(request: object): { status: number | null; said: string } {
    const folder = mkdtempSync(join(tmpdir(), 'matriarch-versions-'))
    writeFileSync(join(folder, 'apt-get'), '#!/bin/sh\n', { mode: 0o755 })
    const policy =
      'case $* in *pgbouncer) echo "  Candidate: 1.16.1" ;; *postgresql) echo "  Candidate: 14+238" ;; esac'
    writeFileSync(join(folder, 'apt-cache'), `#!/bin/sh\n${policy}\n`, { mode: 0o755 })
    const whole = {
      postgresql: '',
      major: '',
      pgbackrest: false,
      pgbouncer: false,
      pgdg: '',
      ...request,
    }
    const args = [`${ROLE}/files/check-versions.py`, folder, JSON.stringify(whole)]
    const env = { PATH: `${folder}:/usr/bin` }
    const { status, stdout, stderr } = spawnSync(`${venv}/bin/python3`, args, { env, encoding: 'utf8' })
    rmSync(folder, { recursive: true })
    return { status, said: stdout + stderr }
  }

  test('an old or missing package stops the run', () => {
    const missing = check({ pgbackrest: true })
    assert.match(`${missing.status} ${missing.said}`, /^1 Nothing was changed: apt has no package pgbackrest/)
    const { status, said } = check({ pgbouncer: true })
    assert.match(`${status} ${said}`, /^1 Nothing was changed: .*pgbouncer 1.16.1/)
  })

  test("a new server that would lack the cluster's PostgreSQL is refused", () => {
    const { status, said } = check({ postgresql: 'postgresql', major: '99' })
    assert.match(`${status} ${said}`, /^1 Nothing was changed: postgresql is PostgreSQL 14, but the cluster runs 99/)
  })
})

test('a damaged package stops the run', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-package-'))
  t.after(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'matriarch.deb'), '!<arch>\n')
  const { status, stdout } = spawnSync('sh', [`${ROLE}/files/check-package.sh`, folder, 'cut.deb'], {
    encoding: 'utf8',
  })
  assert.match(`${status} ${stdout}`, /^1 Nothing was changed: cut.deb is no package of Matriarch that runs/)
})

test('the playbook requires the same versions of pgBackRest as the agent', () => {
  const table = /^OLDEST_PGBACKREST = (.*)/m.exec(readFileSync(`${ROLE}/files/check-versions.py`, 'utf8'))?.[1] ?? ''
  const required = [...table.matchAll(/(\d+): "([\d.]+)"/g)].map(([, major, version]) => [Number(major), version])
  const known = [16, 17, 18, 19, 20].flatMap((major) => {
    const support = supportOf('pgbackrest', '2.0', major)
    const isKnown = supportOf('pgbackrest', '99.0', major).kind === 'supported'
    return isKnown && support.kind === 'too old' ? [[major, support.needed]] : []
  })
  assert.deepEqual(required, [[12, '2.41'], ...known])
})

test("a reporting replica gets the first free port, and the router's file keeps all else", { skip }, () => {
  const withPorts = (text: string, ...members: string[]): string =>
    call('matriarch_lists', 'with_member_ports', text, 'orders', members)
  const file = (rest: string): string => `clusters:\n  orders:  # mine\n    ${rest}\n    hold_limit: 50\n`
  for (const [before, after] of [
    ['tls: {}', 'sessions: {members: {r2: 6434, r1: 6433}}\n    tls: {}'],
    ['sessions: {}', 'sessions: {members: {r2: 6434, r1: 6433}}'],
    ['sessions:\n      primary: 6433', 'sessions:\n      members: {r2: 6435, r1: 6434}\n      primary: 6433'],
    ['sessions: {members: {r2: 7000}}', 'sessions: {members: {r1: 6433, r2: 7000}}'],
  ] as const) {
    assert.equal(withPorts(file(before), 'r1', 'r2'), file(after))
    assert.equal(withPorts(file(after), 'r2', 'r1'), file(after))
  }
})
