/*
 * With `enable_lazy_spilo_upgrade`, a new image alone replaces no pod: each pod gets it when it is next created. So the operator must know which
 * revisions of the StatefulSet differ from the wanted template only by their images.
 */
import * as v from 'valibot'
import { parseJson } from '../../../cluster/text/json.ts'
import { listOf, type Output, object, or, read } from '../../../cluster/text/schema.ts'
import type { Container, PodTemplate } from '../kinds/parts.ts'
import { annotationOf, isGenerationObserved, labelOf, type Pod, type StatefulSet } from '../kubernetes.ts'

/** This annotation of the StatefulSet holds the digest of its template without images, and the earlier revisions with the same digest. */
export const IMAGE_REVISIONS = 'operator.matriarch/image-revisions'

const RECORD = object({ digest: v.string(), images: or(v.string(), ''), revisions: listOf(v.string()) })

export const imageRecordOf = (set: StatefulSet | null): Output<typeof RECORD> | null =>
  read(RECORD, parseJson(annotationOf(set, IMAGE_REVISIONS)))

/** Blanks the images of the PostgreSQL container and of the init containers. */
export function withoutImages(template: PodTemplate): PodTemplate {
  const bare = (container: Container): Container => ({ ...container, image: '' })
  const containers = (template.spec?.containers ?? []).map((one, i) => (i === 0 ? bare(one) : one))
  return {
    ...template,
    spec: { ...template.spec, containers, initContainers: (template.spec?.initContainers ?? []).map(bare) },
  }
}

/**
 * Lists the revisions of pods that differ from the wanted template at most by their images.
 * @param set the StatefulSet before the wanted template is applied
 * @param digest the digest of the wanted template without images
 */
export function revisionsWithOnlyOldImages(
  set: StatefulSet | null,
  digest: string,
  pods: readonly Pod[],
): readonly string[] {
  const noted = imageRecordOf(set)
  if (!set || noted?.digest !== digest) return []
  const known = [...noted.revisions, ...(isGenerationObserved(set) ? [set.status?.updateRevision] : [])]
  const running = pods.map((pod) => labelOf(pod, 'controller-revision-hash'))
  return [...new Set(running)].filter((revision) => known.includes(revision)).sort()
}
