import type { Settings } from '../settings.ts'
import type { Manifest, ManifestOutcome } from './manifest.ts'
import type { FieldProblem } from './reader.ts'

/** The manifest within the limits that the settings of the operator put on all clusters. */
export function withinPolicy(manifest: Manifest, settings: Settings): ManifestOutcome {
  const { spec } = manifest
  const system = [settings.super_username, settings.replication_username]
  const problems: FieldProblem[] = []
  if (spec.pooler && (system.includes(spec.pooler.user) || spec.users.has(spec.pooler.user))) {
    const message = `is ${spec.pooler.user}: expected a user for the pooler alone, since it may read the passwords of others`
    problems.push({ key: 'spec.connectionPooler.user', message })
  }
  if (problems.length > 0) return { kind: 'invalid', problems }
  const most = settings.max_instances < 0 ? Number.POSITIVE_INFINITY : settings.max_instances
  const instances = Math.min(most, Math.max(settings.min_instances, spec.instances))
  const limited = `spec.numberOfInstances (min_instances and max_instances of the operator make it ${instances})`
  const ignored = instances === spec.instances ? manifest.ignored : [...manifest.ignored, limited]
  return { kind: 'manifest', manifest: { ...manifest, ignored, spec: { ...spec, instances } } }
}
