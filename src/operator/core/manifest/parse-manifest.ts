import { isGuarded, unmetDeletionConditions } from '../deletion-guard.ts'
import { CLUSTER_NAME, CLUSTER_SPEC, NAME_MAX } from '../kinds/cluster.ts'
import { checkSpec } from '../kinds/field.ts'
import { type AnyObject, type Cluster, isDeleted } from '../kubernetes.ts'
import { DEFAULT_SETTINGS } from '../settings.ts'
import { contradictions } from './contradictions.ts'
import { clusterSpecOf, type ManifestOutcome } from './manifest.ts'

/** Reads an object of the kind `postgresql`. An unsuitable value is named with its key and what was expected; nothing is guessed. */
export function parseManifest(
  object: AnyObject & { readonly spec?: unknown },
  settings = DEFAULT_SETTINGS,
): ManifestOutcome {
  const { name = '', namespace = 'default', uid = '', generation = 0, annotations, labels } = object.metadata ?? {}
  const nameForm = `lower-case letters, digits and "-", at most ${NAME_MAX} characters`
  const isNameValid = CLUSTER_NAME.test(name) && name.length <= NAME_MAX
  const ofName = isNameValid ? [] : [{ key: 'metadata.name', message: `is ${name}: expected ${nameForm}` }]
  const checked = checkSpec(CLUSTER_SPEC, object.spec)
  if ('problems' in checked) return { kind: 'invalid', problems: [...ofName, ...checked.problems] }
  const { value: written, unknown } = checked
  const spec = clusterSpecOf(written, name, settings)
  const problems = [...ofName, ...contradictions({ name, written, unknown, spec, settings })]
  if (problems.length > 0) return { kind: 'invalid', problems }
  return {
    kind: 'manifest',
    manifest: {
      namespace,
      name,
      uid,
      generation,
      annotations: annotations ?? {},
      labels: labels ?? {},
      isDeleted: isDeleted(object),
      deletionAwaits: unmetDeletionConditions(object as Cluster, settings),
      isGuarded: isGuarded(object as Cluster, settings),
      spec,
      ignored: [
        ...unknown,
        ...(written.connectionPooler?.schema === undefined ? [] : ['spec.connectionPooler.schema']),
      ],
    },
  }
}
