import { plainText } from '../kinds/field.ts'
import type { Resources } from '../kinds/parts.ts'
import { amountOf } from '../manifest/quantity.ts'
import type { Settings } from '../settings.ts'

/**
 * Completes a container's resources from the settings with this prefix. A limit of 0 means no limit. A default request or limit is adjusted to the
 * amount that the manifest gives, since Kubernetes refuses a request above its limit.
 */
export function withDefaultResources(
  given: Resources,
  settings: Settings,
  prefix: 'default' | 'connection_pooler_default' | 'logical_backup',
): Resources {
  const requests = { ...given.requests }
  const limits = { ...given.limits }
  for (const name of ['cpu', 'memory'] as const) {
    // A sidecar's amounts may be written as numbers.
    const own = { request: plainText(requests[name] ?? ''), limit: plainText(limits[name] ?? '') }
    let request = own.request || settings[`${prefix}_${name}_request`]
    let limit = own.limit || settings[`${prefix}_${name}_limit`]
    if (prefix === 'connection_pooler_default' && name === 'memory' && !own.limit) limit = atLeast(limit, POOLER_MEMORY)
    if (own.limit && !own.request && amountOf(limit) > 0 && amountOf(request) > amountOf(limit)) request = limit
    if (!own.limit) limit = atLeast(limit, request)
    if (name === 'memory' && settings.set_memory_request_to_limit) request = raisedRequest(request, limit, settings)
    if (request !== '') requests[name] = request
    if (amountOf(limit) > 0) limits[name] = limit
    else delete limits[name]
  }
  return {
    ...given,
    ...('requests' in given || Object.keys(requests).length > 0 ? { requests } : {}),
    ...('limits' in given || Object.keys(limits).length > 0 ? { limits } : {}),
  }
}

/** Zalando's default of 100Mi is for PgBouncer alone; our pods also run the router. */
const POOLER_MEMORY = '256Mi'

/** For `set_memory_request_to_limit`: raises the request to the limit, or to `max_memory_request` if that is lower. */
function raisedRequest(request: string, limit: string, { max_memory_request: most }: Settings): string {
  const wanted = amountOf(most) > 0 && amountOf(most) < amountOf(limit) ? most : limit
  return amountOf(wanted) > (amountOf(request) || 0) ? wanted : request
}

function atLeast(limit: string, least: string): string {
  return amountOf(limit) > 0 && amountOf(limit) < amountOf(least) ? least : limit
}
