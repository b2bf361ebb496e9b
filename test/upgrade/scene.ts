import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import type { ClusterOptions } from '../harness/cluster.ts'
import type { CtlResult } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import type { StoreKind } from '../harness/store.ts'
import { UpgradeScene } from '../harness/upgrade/scene.ts'
import { story, withLogs } from '../support/story.ts'

/** ./check sets these variables, and reports it if there is no newer PostgreSQL. */
export const NEWER = {
  binDir: process.env['MATRIARCH_NEWER_PG'] ?? '',
  major: process.env['MATRIARCH_NEWER_MAJOR'] ?? '',
}
export const LIMIT_MS = 120_000

/** Makes one cluster for all tests of a file, which run in order. @returns a function that declares a test */
export function stories(
  options: Pick<ClusterOptions, 'members' | 'dcs' | 'layout'>,
  arrange?: (scene: UpgradeScene) => Promise<unknown>,
): (title: string, tell: (scene: UpgradeScene) => Promise<void>) => void {
  let scene: UpgradeScene
  before(async () => {
    const store = (process.env['MATRIARCH_TEST_DCS'] ?? 'etcd3') as StoreKind
    scene = await UpgradeScene.start({ ...options, store, checkout: process.cwd() }, NEWER)
    await arrange?.(scene).catch((error: unknown) => {
      throw withLogs(error, scene.cluster)
    })
  })
  after(() => scene?.destroy())
  return (title, tell) =>
    story(
      title,
      () => scene.cluster,
      () => tell(scene),
      5 * LIMIT_MS,
    )
}

/** Asserts that the command exits with this code, and that its output matches. */
export async function ends(command: Promise<CtlResult>, expected: number, says: RegExp): Promise<void> {
  const { code, stdout, stderr } = await command
  assert.equal(code, expected, `${stdout}${stderr}`)
  assert.match(`${stdout}${stderr}`, says)
}

export async function majorOf(member: Member): Promise<string> {
  const [row] = await member.sql('SHOW server_version')
  return String(Number.parseInt(String(row?.['server_version']), 10))
}

/** Asserts that clients go on, and that the server they use has every acknowledged row. */
export async function nothingIsLost({ clients }: UpgradeScene): Promise<void> {
  await clients.goOn(LIMIT_MS)
  assert.deepEqual(await clients.lost(), [])
}
