// A cluster that a release's operator and image have created, upgraded to this checkout and rolled back under writes.
import { sleep } from '../../test/harness/wait.ts'
import { imageOf, releaseIn } from '../../test/nodes/images.ts'
import { installChart, type Lab, runFromManual } from '../../test/nodes/lab.ts'
import type { Pod } from '../../test/nodes/objects.ts'
import { type Mode, type Outcome, POOLER, Scene } from '../../test/nodes/scene.ts'

/** A slow answer is no error here; the time without writes shows it. */
const DEADLINE_MS = 30_000
/** The time to watch for a step that the new operator would take only at a later reconcile. */
const WATCH_MS = 30_000

export interface Step {
  readonly step: 'new operator' | 'new image' | 'old image' | 'old operator'
  readonly replacedMembers: number
  readonly service: Outcome
  readonly pooler: Outcome
  readonly messages: readonly string[]
}

const runs =
  (image: string) =>
  (pod: Pod | undefined): boolean =>
    pod?.spec.containers.every((one) => one.image === image) === true

/** Follows the manual: first only the operator is upgraded, and then the image of the members and poolers. The rollback has the opposite order. */
export async function* takeOver(lab: Lab, folder: string, mode: Mode, release: string): AsyncGenerator<Step> {
  const [isOld, isNew] = [runs(imageOf(release)), runs(imageOf())]
  await installChart(releaseIn(folder), imageOf(release))
  const scene = new Scene(lab, mode)
  await scene.start(DEADLINE_MS, { enableConnectionPooler: true }, releaseIn(folder))
  const application = { table: 'pooled', kept: 0, fresh: 4, deadlineMs: DEADLINE_MS }
  const pooled = await scene.until('the pooler takes clients', () => scene.connect(POOLER, application))
  const measure = async (step: Step['step'], commands: RegExp, isDone: () => boolean): Promise<Step> => {
    const [since, before] = [performance.now(), scene.members.map(({ metadata }) => metadata.uid)]
    await runFromManual('.', commands, step.startsWith('new') ? imageOf() : imageOf(release))
    await scene.until(`the ${step} runs`, isDone)
    await scene.settle()
    await sleep(WATCH_MS)
    await scene.writes()
    const errors = [...scene.clients.errors, ...pooled.errors].filter(({ at }) => at > since)
    return {
      step,
      replacedMembers: scene.members.filter(({ metadata }) => !before.includes(metadata.uid)).length,
      service: await scene.outcome(since),
      pooler: await scene.outcome(since, pooled),
      messages: [...new Set(errors.map(({ message }) => message))],
    }
  }
  yield await measure('new operator', /^helm upgrade .*"image=NEW-IMAGE/m, () => isNew(scene.view.operator))
  yield await measure('new image', /^helm upgrade .*docker_image=NEW-IMAGE/m, () => scene.view.pods.every(isNew))
  yield await measure('old image', /^helm upgrade .*docker_image=OLD-IMAGE/m, () => scene.view.pods.every(isOld))
  yield await measure('old operator', /^helm rollback/m, () => isOld(scene.view.operator))
}
