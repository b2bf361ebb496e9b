import assert from 'node:assert/strict'
import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildRelease, lacksCommit, PREVIOUS_RELEASE } from '../harness/checkouts.ts'
import { Cluster } from '../harness/cluster.ts'
import { run } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { Authority } from '../support/certificates.ts'
import { assertNoBug, assertNothingLost } from '../support/looks.ts'
import { withLogs } from '../support/story.ts'

const HEAL_MS = 90_000

/** Each field of a document with its type; the items of a list count as one. */
function fields(value: unknown, path: string): string[] {
  if (value === null) return [path]
  if (typeof value !== 'object') return [path, `${path}: ${typeof value}`]
  const inner = Object.entries(value).flatMap(([key, one]) =>
    fields(one, Array.isArray(value) ? `${path}[]` : `${path}.${key}`),
  )
  return [path, ...inner]
}

async function command(cluster: Cluster, ctl: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(cluster, ctl, ['-c', cluster.member('n1').configFile, ...args])
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

/** What programs can rely on in a healthy cluster: status codes, JSON fields, metrics and the fields of DCS keys. */
async function publicInterface(cluster: Cluster, ctl: string): Promise<Set<string>> {
  const primary = await settled(cluster)
  const found = fields(JSON.parse(await command(cluster, ctl, 'list', '-f', 'json')), 'list')
  found.push(...Object.keys(JSON.parse(await command(cluster, ctl, 'status', '--json'))).map((key) => `status.${key}`))
  for (const member of cluster.members) {
    const role = member === primary ? 'primary' : 'replica'
    for (const route of [
      'primary',
      'replica',
      'health',
      'liveness',
      'readiness',
      'patroni',
      'cluster',
      'history',
      'config',
    ]) {
      const answer = await member.rest('GET', `/${route}`)
      assert.ok(answer, route)
      found.push(...fields(answer.json, `${role} /${route} ${answer.status}`))
    }
    found.push(...((await member.rest('GET', '/metrics'))?.text.match(/^# TYPE .*/gm) ?? []))
    found.push(
      ...fields(JSON.parse((await cluster.store.get(cluster.key(`members/${member.name}`))) ?? ''), `key of ${role}`),
    )
  }
  return new Set(found)
}

async function settled(cluster: Cluster): Promise<Member> {
  const primary = await cluster.healthy(HEAL_MS)
  await until(
    'the DCS shows two streaming replicas',
    HEAL_MS,
    async () => (await cluster.rows()).filter(({ state }) => state === 'streaming').length === 2,
  )
  return primary
}

async function switchOver(cluster: Cluster, ctl: string, candidate: Member): Promise<void> {
  await settled(cluster)
  await command(cluster, ctl, 'switchover', '--force', '--candidate', candidate.name)
  assert.equal((await settled(cluster)).name, candidate.name)
}

async function upgradeMemberByMember(cluster: Cluster): Promise<void> {
  const release = join(cluster.folder, 'release')
  await buildRelease(PREVIOUS_RELEASE, release)
  const [oldCtl, newCtl] = [join(release, 'bin/matriarchctl'), cluster.programs.ctl]
  for (const member of cluster.members) member.useAgent([join(release, 'bin/matriarch'), '{cfg}'])
  await cluster.bootstrap(HEAL_MS)
  const first = await settled(cluster)
  const [second, third] = cluster.members.filter((member) => member !== first)
  assert.ok(second && third)
  await switchOver(cluster, oldCtl, second)
  const stored = () => Promise.all(['initialize', 'config'].map((key) => cluster.store.get(cluster.key(key))))
  const storedBefore = await stored()
  // A field that shows only for a moment after the switchover is no part of a healthy cluster's interface.
  const sample = () => until('the release reports a healthy cluster', HEAL_MS, () => publicInterface(cluster, oldCtl))
  const early = await sample()
  const released = [...(await sample())].filter((one) => early.has(one))

  /** Replaces the agent as a package upgrade does, while PostgreSQL keeps running. */
  const upgrade = async (member: Member, agent = cluster.programs.agent): Promise<void> => {
    const postmaster = member.postmasterPid()
    member.signalAgent('SIGKILL')
    await member.agentEnd()
    member.useAgent([agent, '{cfg}'])
    await member.start()
    // Until its first cycle a new agent reports no WAL position, and a switchover to its member is refused.
    if ((await settled(cluster)) !== member)
      await until(`${member.name} has proven its position`, HEAL_MS, async () =>
        /"wal_end": \d/.test((await member.rest('GET', '/patroni'))?.text ?? ''),
      )
    assert.equal(member.postmasterPid(), postmaster)
  }
  const writer = await Writer.start(cluster)
  try {
    await upgrade(first)
    await switchOver(cluster, newCtl, first)
    await switchOver(cluster, oldCtl, third)
    await upgrade(second)
    await upgrade(third)
    await switchOver(cluster, oldCtl, second)
  } finally {
    await writer.stop()
  }
  assertNothingLost(await writer.account())
  assert.deepEqual(await stored(), storedBefore)
  // The first switchover is recorded only in journals that the release wrote.
  assert.match(await command(cluster, newCtl, 'why', '--since', '1h'), new RegExp(`${first.name} to ${second.name}`))
  for (const ctl of [oldCtl, newCtl]) {
    await until('the public interface is complete', HEAL_MS, async () => {
      const current = await publicInterface(cluster, ctl)
      assert.deepEqual(
        // A member's key has `overload` only while its host is overloaded.
        released.filter((one) => !current.has(one) && !/^key of \w+\.overload\b/.test(one)),
        [],
      )
      return true
    })
  }
  const again = await Writer.start(cluster)
  try {
    for (const member of [first, third, second]) await upgrade(member, join(release, 'bin/matriarch'))
    await switchOver(cluster, oldCtl, first)
  } finally {
    await again.stop()
  }
  assertNothingLost(await again.account())
  assert.deepEqual(await stored(), storedBefore)
  assert.match(await command(cluster, oldCtl, 'why', '--since', '1h'), new RegExp(`${third.name} to ${second.name}`))
  assertNoBug(cluster)
}

test('a Raft cluster of the previous release is upgraded and rolled back under writes, and keeps its data and its interface', {
  skip: lacksCommit(PREVIOUS_RELEASE),
}, async (t) => {
  // The group has both certificates and a password, as one from `matriarch init` has.
  const authority = new Authority()
  t.after(() => authority.remove())
  const { certfile: cert, keyfile: key } = authority.signed('member')
  const raftTls = { cacert: authority.own.certfile, cert, key }
  for (const path of [authority.dir, ...Object.values(raftTls)]) chmodSync(path, 0o755)
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    raftTls,
    scope: 'released',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
    purpose: 'release',
  })
  t.after(() => cluster.destroy())
  await upgradeMemberByMember(cluster).catch((error: unknown) => {
    throw withLogs(error, cluster)
  })
})
