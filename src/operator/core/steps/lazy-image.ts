import { type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { isObserved, listAt, mapAt, textAt } from '../fields.ts'

/** On the StatefulSet: the digest of its template without images, and the earlier revisions that had the same. */
export const IMAGE_REVISIONS = 'operator.matriarch/image-revisions'

/** The template without the images of PostgreSQL and of the init containers. */
export function withoutImages(template: JsonObject): JsonObject {
  const bare = (container: JsonObject): JsonObject => ({ ...container, image: '' })
  const [postgres, ...sidecars] = listAt(template, 'spec', 'containers')
  const initContainers = listAt(template, 'spec', 'initContainers').map((one) => bare(mapAt(one)))
  return {
    ...template,
    spec: { ...mapAt(template, 'spec'), containers: [bare(mapAt(postgres)), ...sidecars], initContainers },
  }
}

/**
 * The revisions of pods that differ from the wanted template by images at most.
 * @param set the StatefulSet before the wanted template is applied
 * @param digest of the wanted template without images
 */
export function sameButForImages(
  set: JsonObject | null,
  digest: string,
  pods: readonly JsonObject[],
): readonly string[] {
  const noted = parseJson(textAt(set, 'metadata', 'annotations', IMAGE_REVISIONS))
  if (textAt(noted, 'digest') !== digest) return []
  const known = [...listAt(noted, 'revisions'), ...(isObserved(set) ? [textAt(set, 'status', 'updateRevision')] : [])]
  const running = pods.map((pod) => textAt(pod, 'metadata', 'labels', 'controller-revision-hash'))
  return [...new Set(running)].filter((revision) => known.includes(revision)).sort()
}
