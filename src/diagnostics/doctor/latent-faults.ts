import type { LatentFault } from '../../ports/checkup.ts'

/*
 * A latent fault does no harm yet, but would later, as a refused replication login would in a failover. `doctor` and the observer report them.
 */

/** Returns the fault's text with the access rules that it refers to. Because of those rules, show it only to authenticated readers. */
export function faultText({ text, quotes = [] }: LatentFault): string {
  return quotes.length === 0 ? text : `${text} (${quotes.join('; ')})`
}

/** Lists each fault once, with the members that have it. */
export function sharedFaults(
  ofMembers: readonly (readonly [member: string, faults: readonly LatentFault[]])[],
): readonly (LatentFault & { readonly members: readonly string[] })[] {
  const shared = new Map<string, LatentFault & { readonly members: readonly string[] }>()
  for (const [member, faults] of ofMembers)
    for (const fault of faults)
      shared.set(faultText(fault), { ...fault, members: [...(shared.get(faultText(fault))?.members ?? []), member] })
  return [...shared.values()]
}
