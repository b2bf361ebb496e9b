import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { buildRelease, lacksCommit } from '../../harness/checkouts.ts'
import { Cluster } from '../../harness/cluster.ts'
import { until } from '../../harness/wait.ts'
import { withLogs } from '../../support/story.ts'
import { CORRECTIONS } from './corrections.ts'
import { changes, readCommands, readRoutes } from './readings.ts'
import { LIMIT_MS, STATES } from './states.ts'

interface Release {
  readonly commit: string
  readonly cluster: Cluster
  readonly ctl: string
}

async function newCluster(t: TestContext): Promise<Cluster> {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'meanings',
    members: ['n1', 'n2'],
    timing: { ttl: 900, loopWait: 2, retryTimeout: 60 },
    purpose: 'release',
    // Without `fsync`, doctor exits with 2 in every state.
    parameters: { fsync: 'on' },
  })
  t.after(() => cluster.destroy())
  return cluster
}

async function prepare(t: TestContext, commit: string): Promise<Release> {
  const cluster = await newCluster(t)
  const folder = join(cluster.folder, 'release')
  await buildRelease(commit, folder)
  for (const member of cluster.members) member.useAgent([join(folder, 'bin/matriarch'), '{cfg}'])
  return { commit, cluster, ctl: join(folder, 'bin/matriarchctl') }
}

async function assertSameMeanings(state: string, release: Release, current: Cluster): Promise<true> {
  const corrections = CORRECTIONS.filter(
    ({ releases, states }) => releases.includes(release.commit) && states.some((one) => one === state),
  )
  const unexplained = (found: readonly string[]): readonly string[] =>
    found.filter((line) => !corrections.some(({ change }) => change.test(line)))
  const ofRoutes = changes(await readRoutes(release.cluster), await readRoutes(current))
  assertNone("today's routes", unexplained(ofRoutes))
  const released = await readCommands(release.cluster, release.ctl)
  const found = [...changes(released, await readCommands(current, current.programs.ctl)), ...ofRoutes]
  const outdated = corrections.filter(({ change }) => !found.some((line) => change.test(line)))
  assertNone("today's build", [...unexplained(found), ...outdated.map(({ change }) => `no longer applies: ${change}`)])
  assertNone(
    'its matriarchctl with new agents',
    unexplained(changes(released, await readCommands(current, release.ctl))),
  )
  const ofNewCtl = await readCommands(release.cluster, current.programs.ctl)
  assertNone('a new matriarchctl with its agents', unexplained(changes(released, ofNewCtl)))
  return true
}

function assertNone(subject: string, lines: readonly string[]): void {
  assert.ok(lines.length === 0, `${subject}:\n${lines.join('\n')}\n`)
}

/**
 * Declares a test for each release, which compares what scripts can read from it and from the current build. The two clusters run side by side, and
 * are read repeatedly until they agree. So a value that is still settling passes later, whereas a real difference never does.
 */
export function compareWithReleases(commits: readonly string[]): void {
  for (const commit of commits) {
    const title = `scripts read the same values and exit codes from today's build as from ${commit}`
    test(title, { skip: lacksCommit(commit) }, (t) => compareWith(t, commit))
  }
}

async function compareWith(t: TestContext, commit: string): Promise<void> {
  const current = await newCluster(t)
  const release = await prepare(t, commit)
  for (const [state, enter] of Object.entries(STATES)) {
    await Promise.all(
      [current, release.cluster].map((one) =>
        enter(one).catch((error: unknown) => Promise.reject(withLogs(error, one))),
      ),
    )
    await t.test(`${commit}, ${state}`, async () => {
      await until('the readings agree', LIMIT_MS, () => assertSameMeanings(state, release, current))
    })
  }
}
