import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'

/** Simulates a Debian machine in a temporary folder, with `aptGet` as the script of a fake apt-get. */
function machine(t: TestContext, aptGet: string) {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-bootstrap-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  writeFileSync(join(folder, 'apt-get'), `#!/bin/sh\n${aptGet}\n`)
  chmodSync(join(folder, 'apt-get'), 0o755)
  const policy = join(folder, 'policy-rc.d')
  const noCluster = join(folder, 'createcluster.d/matriarch.conf')
  const script = `. scripts/bootstrap.sh; id() { echo 0; }; POLICY='${policy}' NO_CLUSTER='${noCluster}'; install_packages postgresql`
  const { MATRIARCH_NO_INSTALL: _, ...rest } = process.env
  return {
    policy,
    noCluster,
    args: ['-c', script],
    options: { env: { ...rest, PATH: `${folder}:${process.env['PATH']}` }, encoding: 'utf8', detached: true },
  } as const
}

test('while scripts/bootstrap.sh installs packages, no service can start and no PostgreSQL cluster is created, and both restrictions are lifted even if apt-get fails', (t) => {
  const { args, options, policy, noCluster } = machine(t, 'cat "${0%/*}/policy-rc.d" "${0%/*}"/*/*.conf; exit 100')
  const { status, stderr } = spawnSync('bash', args, options)
  assert.equal(status, 1)
  assert.match(stderr, /exit 101[^]*create_main_cluster = false[^]*install them yourself/)
  assert.ok(!existsSync(policy) && !existsSync(noCluster))
})

for (const signal of ['SIGINT', 'SIGHUP', 'SIGTERM'] as const) {
  test(`when ${signal} interrupts the installation of packages, the files that block services and the creation of a PostgreSQL cluster are removed`, async (t) => {
    const { args, options, policy, noCluster } = machine(t, 'echo up >&3; exec sleep 20')
    const child = spawn('bash', args, { ...options, stdio: ['ignore', 'ignore', 'ignore', 'pipe'] })
    const group = -(child.pid as number)
    t.after(() => child.exitCode ?? process.kill(group, 'SIGKILL'))
    await once(child.stdio[3] as NodeJS.ReadableStream, 'data')
    assert.ok(existsSync(policy) && existsSync(noCluster))
    process.kill(group, signal)
    const [code] = (await once(child, 'exit')) as [number | null]
    assert.ok(code !== 0)
    assert.ok(!existsSync(policy) && !existsSync(noCluster))
  })
}

test("the policy-rc.d and createcluster.d files that a killed run of the script left behind block no service, and the next run removes them, but keeps an administrator's own policy-rc.d", (t) => {
  const { args, options, policy, noCluster } = machine(t, 'exit 0')
  const ours = '# written by Matriarch for one installation\n'
  writeFileSync(policy, `#!/bin/sh\n${ours}[ ! -d /proc/0 ] || exit 101\n`)
  chmodSync(policy, 0o755)
  mkdirSync(join(noCluster, '..'))
  writeFileSync(noCluster, ours)
  assert.equal(spawnSync(policy).status, 0)
  assert.equal(spawnSync('bash', args, options).status, 0)
  assert.ok(!existsSync(policy) && !existsSync(noCluster))

  writeFileSync(policy, 'exit 101')
  assert.equal(spawnSync('bash', args, options).status, 0)
  assert.equal(readFileSync(policy, 'utf8'), 'exit 101')
})
