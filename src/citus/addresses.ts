import type { Member } from '../cluster/keys/member.ts'
import { type ClusterView, lockOwner } from '../cluster/keys/view.ts'
import { memberAddress } from '../cluster/reports/member-rows.ts'
import { isPort } from '../cluster/text/host-port.ts'

/** The groups of a Citus cluster (the coordinator's and the workers'), by their numbers. */
export type Groups = ReadonlyMap<number, ClusterView>

/** Citus accepts a host name of 255 characters, and the host of a primary that stops gets the suffix `-demoted`, which takes 8. */
const HOST = /^[\w.:%-]{1,247}$/

/**
 * Leaves out the members whose addresses `pg_dist_node` would refuse. The rows of a group change in one transaction, so one such replica would keep
 * the coordinator from recording a new primary. Of two members with the same address only one is kept, and a leader is preferred.
 * @returns the groups without these members, and a message for each member that was left out
 */
export function withUsableAddresses(all: Groups): { readonly groups: Groups; readonly faults: readonly string[] } {
  const members = [...all]
    .flatMap(([group, view]) =>
      view.members.map((member) => ({ group, member, leads: member.name === lockOwner(view) })),
    )
    .filter(({ member, leads }) => leads || member.data.state === 'running')
    .sort((a, b) => Number(b.leads) - Number(a.leads))
  const owners = new Map<string, string>()
  const faults = new Map<Member, string>()
  for (const { group, member } of members) {
    const who = `${member.name} of group ${group}`
    const address = usableAddress(member)
    if (address !== null && !owners.has(address)) {
      owners.set(address, who)
      continue
    }
    const because =
      address === null
        ? 'conn_url in its key has no valid host and port'
        : `${address} is the address of ${owners.get(address)}`
    faults.set(member, `${who} is left out of pg_dist_node: ${because}`)
  }
  const groups = [...all].map(
    ([group, view]) => [group, { ...view, members: view.members.filter((member) => !faults.has(member)) }] as const,
  )
  return { groups: new Map(groups), faults: [...faults.values()] }
}

function usableAddress(member: Member): string | null {
  const { host, port } = memberAddress(member)
  return port !== null && isPort(port) && HOST.test(host ?? '') ? `${host}:${port}` : null
}
