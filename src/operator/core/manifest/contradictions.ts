import { textAt } from '../fields.ts'
import { poolerName } from '../names.ts'
import type { ClusterSpec } from './manifest.ts'
import { amountOf } from './quantity.ts'
import type { FieldProblem } from './reader.ts'

const SERVICE_NAME_MAX = 63

/** Finds fields that are valid by themselves but contradict each other. */
export function contradictions(name: string, spec: ClusterSpec): readonly FieldProblem[] {
  return [
    ...tooFewMembers(spec),
    ...requestsAboveLimits(spec),
    ...longPoolerName(name, spec),
    ...tlsVerificationConflicts(spec),
  ]
}

/**
 * Refuses too few members for the synchronous standbys that the manifest demands. Without strict mode a single member is allowed if only one standby
 * is asked for, because it then commits alone.
 */
function tooFewMembers({ instances, patroni: { dynamic } }: ClusterSpec): readonly FieldProblem[] {
  const standbys = Number(dynamic['synchronous_node_count'] ?? 1)
  const isDemanded =
    dynamic['synchronous_mode'] !== false && (standbys > 1 || dynamic['synchronous_mode_strict'] === true)
  if (!isDemanded || instances === 0 || instances > standbys) return []
  const message = `is ${instances}: expected at least ${standbys + 1}, the primary and the synchronous standbys of spec.patroni`
  return [{ key: 'spec.numberOfInstances', message }]
}

function requestsAboveLimits({ resources }: ClusterSpec): readonly FieldProblem[] {
  return ['cpu', 'memory'].flatMap((name) => {
    const [request, limit] = [textAt(resources, 'requests', name), textAt(resources, 'limits', name)]
    if (amountOf(limit) === 0 || amountOf(request) <= amountOf(limit)) return []
    return [{ key: `spec.resources.requests.${name}`, message: `is ${request}: expected at most the limit, ${limit}` }]
  })
}

function tlsVerificationConflicts({ pod, standby, parameters }: ClusterSpec): readonly FieldProblem[] {
  if (!pod.verifiesServers) return []
  const obstacles = [
    ...(pod.tls && pod.tls.caFile === null ? ['needs spec.tls.caFile'] : []),
    ...(standby?.host && !pod.tls
      ? ["needs spec.tls in a standby cluster, with a caFile that covers the source's certificate"]
      : []),
    ...['ssl', 'ssl_cert_file']
      .filter((name) => name in parameters)
      .map((name) => `cannot be combined with the parameter ${name}`),
  ]
  return obstacles.map((message) => ({ key: 'spec.verifyServerCertificates', message }))
}

function longPoolerName(name: string, { pooler }: ClusterSpec): readonly FieldProblem[] {
  const service = poolerName(name, pooler?.services.replica ? 'replica' : 'primary')
  if (!pooler || service.length <= SERVICE_NAME_MAX) return []
  const message = `is too long for a pooler: the name ${service} has more than ${SERVICE_NAME_MAX} characters`
  return [{ key: 'metadata.name', message }]
}
