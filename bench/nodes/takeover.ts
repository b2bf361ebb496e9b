// A cluster that a release's operator and image have created, taken over by this checkout under writes.
import { RELEASE_5_2 } from '../../test/harness/checkouts.ts'
import { sleep } from '../../test/harness/wait.ts'
import { imageOf, releaseIn } from '../../test/nodes/images.ts'
import { installChart, type Lab } from '../../test/nodes/lab.ts'
import { conditionOf } from '../../test/nodes/objects.ts'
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

/** First only the operator is upgraded, and then the image of the members and poolers. */
export async function* takeOver(lab: Lab, folder: string, mode: Mode): AsyncGenerator<Step> {
  const released = imageOf(RELEASE_5_2)
  await installChart(releaseIn(folder), released)
  const scene = new Scene(lab, mode)
  await scene.start(DEADLINE_MS, { enableConnectionPooler: true }, releaseIn(folder))
  const application = { table: 'pooled', kept: 0, fresh: 4, deadlineMs: DEADLINE_MS }
  const pooled = await scene.until('the pooler takes clients', () => scene.connect(POOLER, application))
  const measure = async (step: Step['step'], memberImage: string, isDone: () => boolean): Promise<Step> => {
    const [since, before] = [performance.now(), scene.members.map(({ metadata }) => metadata.uid)]
    await installChart('.', imageOf(), memberImage)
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
  // The release does not know this condition.
  yield await measure('operator', released, () => conditionOf(scene.view.cluster, 'NodesHealthy') !== undefined)
  yield await measure('image', imageOf(), () =>
    scene.view.pods.every(({ spec }) => spec.containers.every(({ image }) => image === imageOf())),
  )
}
