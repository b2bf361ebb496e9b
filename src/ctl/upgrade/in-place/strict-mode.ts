import { isVersionBelow } from '../../../cluster/keys/member.ts'
import type { Group } from '../../dcs/snapshot.ts'
import { hasFutureStandby } from '../../recovery/ending.ts'
import { isStrict } from '../../recovery/verdict.ts'

/** The first release whose agents can upgrade without suspending strict mode. */
const KEEPS_STRICT_MODE = [5, 4]

/**
 * Whether strict mode stays in force while the replicas are copied. Without a member to copy, commits would wait until
 * `upgrade finish`, so the upgrade suspends it, and its confirmation says so.
 * @param parts `leader` leads afterwards, and `kept` stays stopped
 */
export function keepsStrictMode(
  { view, settings }: Group,
  parts: { readonly leader: string; readonly kept: string | null },
  suspends: boolean,
): boolean {
  const copied = view.members.filter(({ name }) => name !== parts.kept)
  const hasOlderAgent = view.members.some(({ data }) => isVersionBelow(data.agentVersion, KEEPS_STRICT_MODE))
  return isStrict(settings) && !suspends && !hasOlderAgent && hasFutureStandby(copied, parts.leader)
}
