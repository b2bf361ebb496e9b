// A cluster that a release's operator and image have created, taken over by this checkout under writes.
import { PREVIOUS_RELEASE } from '../../test/harness/checkouts.ts'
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
  readonly step: 'operator' | 'image'
  readonly replacedMembers: number
  readonly service: Outcome
  readonly pooler: Outcome
  readonly messages: readonly string[]
}

const isNew = (pod: Pod | undefined): boolean => pod?.spec.containers.every(({ image }) => image === imageOf()) === true

/** Follows the manual: first only the operator is upgraded, and then the image of the members and poolers. */
export async function* takeOver(lab: Lab, folder: string, mode: Mode): AsyncGenerator<Step> {
  await installChart(releaseIn(folder), imageOf(PREVIOUS_RELEASE))
  const scene = new Scene(lab, mode)
  await scene.start(DEADLINE_MS, { enableConnectionPooler: true }, releaseIn(folder))
  const application = { table: 'pooled', kept: 0, fresh: 4, deadlineMs: DEADLINE_MS }
  const pooled = await scene.until('the pooler takes clients', () => scene.connect(POOLER, application))
  const measure = async (step: Step['step'], commands: RegExp, isDone: () => boolean): Promise<Step> => {
    const [since, before] = [performance.now(), scene.members.map(({ metadata }) => metadata.uid)]
    await runFromManual('.', commands, imageOf())
    await scene.until(`the ${step} is upgraded`, isDone)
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
  yield await measure('operator', /^helm upgrade .*"image=NEW-IMAGE/m, () => isNew(scene.view.operator))
  yield await measure('image', /^helm upgrade .*docker_image=NEW-IMAGE/m, () => scene.view.pods.every(isNew))
}
