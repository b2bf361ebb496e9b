/*
 * With `enable_lazy_spilo_upgrade`, a new image alone replaces no pod: each pod gets it when it is next created. So the operator must know which
 * revisions of the StatefulSet differ from the wanted template only by their images.
 */
import { type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { isGenerationObserved, listAt, mapAt, textAt } from '../fields.ts'

/** This annotation of the StatefulSet holds the digest of its template without images, and the earlier revisions with the same digest. */
export const IMAGE_REVISIONS = 'operator.matriarch/image-revisions'

/** Blanks the images of the PostgreSQL container and of the init containers. */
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
 * Lists the revisions of pods that differ from the wanted template at most by their images.
 * @param set the StatefulSet before the wanted template is applied
 * @param digest the digest of the wanted template without images
 */
export function revisionsWithOnlyOldImages(
  set: JsonObject | null,
  digest: string,
  pods: readonly JsonObject[],
): readonly string[] {
  const noted = parseJson(textAt(set, 'metadata', 'annotations', IMAGE_REVISIONS))
  if (textAt(noted, 'digest') !== digest) return []
  const known = [
    ...listAt(noted, 'revisions'),
    ...(isGenerationObserved(set) ? [textAt(set, 'status', 'updateRevision')] : []),
  ]
  const running = pods.map((pod) => textAt(pod, 'metadata', 'labels', 'controller-revision-hash'))
  return [...new Set(running)].filter((revision) => known.includes(revision)).sort()
}
