import type { JsonObject } from '../cluster/text/json.ts'

export const MB = 1024 * 1024

/**
 * Returns the parameters that `postgresql.size_memory` sets on a host. Each agent derives them from its own host's memory, because a size that
 * was chosen for a larger host could keep PostgreSQL from starting.
 */
export function memoryParameters(memoryBytes: number): JsonObject {
  const memoryMb = nominalMb(memoryBytes / MB)
  const share = (part: number, leastMb: number, mostMb = Number.POSITIVE_INFINITY): string => {
    const mb = Math.floor(Math.min(mostMb, Math.max(leastMb, memoryMb * part)))
    return mb % 1024 === 0 ? `${mb / 1024}GB` : `${mb}MB`
  }
  return {
    shared_buffers: share(1 / 4, 16),
    effective_cache_size: share(3 / 4, 16),
    // This share is small, because each of the three autovacuum workers can use `maintenance_work_mem` too.
    maintenance_work_mem: share(1 / 32, 1, 1024),
    work_mem: share(1 / 1024, 4, 64),
  }
}

/**
 * Rounds the memory size up, to one of eight steps between two powers of two. The kernel keeps some memory for itself, and the amount differs
 * between hosts and boots. The rounding gives hosts of one nominal size the same settings.
 */
function nominalMb(mb: number): number {
  const step = 2 ** Math.max(0, Math.floor(Math.log2(Math.max(1, mb))) - 3)
  return Math.ceil(mb / step) * step
}
