import type { Tags } from '../../../src/cluster/keys/tags.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { crashHost } from '../faults/processes.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'

export const TTL_MS = 30_000
export const LOOP_WAIT_MS = 10_000

const LOSSES = {
  host: crashHost,
  postmaster: (_world: World, { server }: Host) => server.kill(),
  disk: (_world: World, { server }: Host) => server.disk.hang(),
}

const MODES = {
  async: {},
  sync: { synchronous_mode: true },
  quorum: { synchronous_mode: 'quorum', synchronous_mode_strict: true },
}

const EXTRAS = {
  plain: {},
  fast: { fast_failover: true },
  failsafe: { failsafe_mode: true },
  both: { fast_failover: true, failsafe_mode: true },
}

/** Among equals, the delay of a failing call may be enough to lose the race. With priorities, the others give way to the impaired winner. */
const PRIORITIES = { a: { failover_priority: 3 }, b: { failover_priority: 2 } }

/** A cluster of three members, and the way in which it loses its primary. */
export interface Setup {
  /** The name is also the seed. */
  readonly name: string
  readonly loss: keyof typeof LOSSES
  readonly mode: keyof typeof MODES
  readonly config: JsonObject
  readonly tags: Readonly<Record<string, Tags>>
  readonly lose: (world: World, primary: Host) => void
}

const keysOf = <T extends object>(table: T) => Object.keys(table) as (keyof T)[]

export const SETUPS: readonly Setup[] = keysOf(LOSSES).flatMap((loss) =>
  keysOf(MODES).flatMap((mode) =>
    keysOf(EXTRAS).map((extra) => ({
      name: `${loss}-${mode}-${extra}`,
      loss,
      mode,
      lose: LOSSES[loss],
      tags: extra === 'fast' || extra === 'failsafe' ? PRIORITIES : {},
      config: {
        ttl: TTL_MS / 1000,
        loop_wait: LOOP_WAIT_MS / 1000,
        retry_timeout: 10,
        ...MODES[mode],
        ...EXTRAS[extra],
        // Otherwise a crashed server would only be started again.
        ...(loss === 'postmaster' ? { primary_start_timeout: 0 } : {}),
      },
    })),
  ),
)

/** Whether a setup or a trial fits `SETUP/MEMBER/CALL/WAY`. Each part is a regular expression, and an empty or missing one matches all. */
export function matches(pattern: string, name: string): boolean {
  const parts = pattern.split('/')
  return name.split('/').every((part, i) => new RegExp(`^(${parts[i] || '.*'})$`).test(part))
}
