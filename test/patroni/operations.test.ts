import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { ctl } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { BOTH_KINDS, HEAL_MS, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'

let both: SideBySide
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell, 4 * HEAL_MS)

before(async () => {
  both = await SideBySide.start('mpm', { timing: { ttl: 60, loopWait: 1, retryTimeout: 10 } })
})

after(() => both?.cluster.destroy())

/** Asserts that patronictl and matriarchctl print the same. Both are repeated until they do, because WAL positions move between the two runs. */
async function bothPrint(command: string, ...args: readonly string[]): Promise<string> {
  return until(`both tools print the same for ${command} ${args.join(' ')}`, HEAL_MS, async () => {
    const [ours, theirs] = await Promise.all(BOTH_KINDS.map((tool) => both.order(tool, command, ...args)))
    assert.equal(ours, theirs)
    return ours
  })
}

async function shows(member: Member, name: string, value: string): Promise<void> {
  await until(
    `${name} of ${member.name} is ${value}`,
    HEAL_MS,
    async () => (await member.sql(`SHOW ${name}`))[0]?.[name] === value,
  )
}

async function publishes(member: Member, field: string, isThere: boolean): Promise<void> {
  await until(
    `${field} in the key of ${member.name}: ${isThere}`,
    HEAL_MS,
    async () => field in (await both.document(`members/${member.name}`)) === isThere,
  )
}

for (const [tool, otherTool, connections] of [
  ['matriarch', 'patroni', '120'],
  ['patroni', 'matriarch', '90'],
] as const) {
  told(
    `edit-config and restart by the command line tool of ${tool} reach members of Patroni and of Matriarch`,
    async () => {
      const { leader, other, third } = await both.ledBy(tool)
      await both.order(
        tool,
        'edit-config',
        '--force',
        '-p',
        `max_connections=${connections}`,
        '-p',
        `work_mem=${connections}kB`,
      )
      for (const member of both.cluster.members) {
        await shows(member, 'work_mem', `${connections}kB`)
        await publishes(member, 'pending_restart', true)
      }
      assert.match(await bothPrint('list'), new RegExp(`max_connections: \\d+->${connections}`))
      // A standby needs at least its primary's `max_connections`, so the primary restarts last when that is raised, and first when it is lowered.
      for (const member of Number(connections) > 100 ? [other, third, leader] : [leader, other, third]) {
        assert.match(await both.order(tool, 'restart', member.name, '--pending', '--force'), /Success: restart/)
        await shows(member, 'max_connections', connections)
        await publishes(member, 'pending_restart', false)
        await both.cluster.healthy(HEAL_MS)
      }
      assert.equal((await both.order(tool, 'restart', '--force')).match(/Success: restart/g)?.length, 3)
    },
  )

  told(
    `the command line tool of ${tool} schedules a restart of a member of the other agent, the other tool cancels it, and a second scheduled restart happens`,
    async () => {
      const { other } = await both.ledBy(tool)
      const server = other.postmasterPid()
      const inMs = (ms: number): string => new Date(Date.now() + ms).toISOString()
      await both.order(tool, 'restart', other.name, '--force', '--scheduled', inMs(3_600_000))
      await publishes(other, 'scheduled_restart', true)
      await both.order(otherTool, 'flush', other.name, 'restart', '--force')
      await publishes(other, 'scheduled_restart', false)
      assert.equal(other.postmasterPid(), server)
      assert.equal((await other.rest('POST', '/restart', { schedule: inMs(5000) }))?.status, 202)
      await until('it is restarted', HEAL_MS, () => (other.postmasterPid() ?? server) !== server)
    },
  )

  told(
    `the command line tool of ${tool} reinitializes members of Patroni and of Matriarch, with and without --from-leader`,
    async () => {
      const { other, third } = await both.ledBy('matriarch')
      for (const more of [[], ['--from-leader']]) {
        const marks = [other, third].map(({ dataDir }) => join(dataDir, 'old-copy'))
        for (const mark of marks) writeFileSync(mark, '')
        await both.order(tool, 'reinit', other.name, third.name, '--force', ...more)
        await until('the old copies are gone', HEAL_MS, () => !marks.some(existsSync))
        await both.cluster.healthy(HEAL_MS)
      }
    },
  )
}

told(
  'Patroni and Matriarch members give the same answers to /cluster, /history and /config, and patronictl and matriarchctl print the same listings',
  async () => {
    for (const path of ['/cluster', '/history', '/config']) {
      await until(`${path} is the same`, HEAL_MS, async () => {
        const [first, ...others] = await Promise.all(both.cluster.members.map((member) => member.rest('GET', path)))
        for (const answer of others) assert.deepEqual(answer?.json, first?.json)
        return first?.status === 200
      })
    }
    for (const format of ['pretty', 'json', 'tsv', 'yaml']) await bothPrint('list', '-f', format)
    for (const command of ['topology', 'history', 'show-config', 'dsn']) await bothPrint(command)
  },
)

told("matriarchctl warns of a ttl below Patroni's minimum, and the cluster keeps working with it", async () => {
  const { leader, other } = await both.ledBy('patroni')
  await both.keepsLead(leader, async () => {
    const { stderr } = await ctl(both.cluster, ['edit-config', '--force', '-s', 'ttl=5', '-s', 'retry_timeout=2'])
    assert.match(stderr, /ttl: Patroni \(n2\) uses 20, not 5/)
    await until('Patroni says so', HEAL_MS, () => /ttl=5 can't be smaller than 20/.test(leader.logSince()))
    await both.configure({ ttl: 60, retry_timeout: 10 })
  })
  await both.switchTo(other)
  assertNoBug(both.cluster)
})
