// Plans the rows of Citus's `pg_dist_node` for one group, so that the coordinator's queries follow that group's failovers. The rules are pure.

import type { Member } from '../cluster/keys/member.ts'
import { isNoloadbalance } from '../cluster/keys/tags.ts'
import { type ClusterView, leaderMember, lockOwner } from '../cluster/keys/view.ts'
import { memberAddress } from '../cluster/reports/member-rows.ts'
import { isPort } from '../cluster/text/host-port.ts'
import type { Node, NodeChange, NodeRow, NodeStep } from '../ports/citus.ts'

/** This is appended to the host of a primary that stops. No such host exists, and the real address is free for another row. */
const DEMOTED = '-demoted'

/**
 * Lists the nodes that a group is to have in `pg_dist_node`: its leader as primary, and the replicas that readers may use.
 * @returns `null` if the group has no leader, or the leader's address is not known
 */
export function wantedNodes(
  view: ClusterView,
  { isDemoting }: { readonly isDemoting: boolean },
): readonly Node[] | null {
  const leader = leaderMember(view)
  const at = leader && memberAddress(leader)
  if (!at || at.host === null || at.port === null) return null
  const primary: Node = { host: isDemoting ? at.host + DEMOTED : at.host, port: at.port, role: 'primary' }
  const replicas = view.members.flatMap((member): readonly Node[] => {
    const { state, tags } = member.data
    const { host, port } = memberAddress(member)
    if (member.name === lockOwner(view) || state !== 'running' || isNoloadbalance(tags)) return []
    return host === null || port === null ? [] : [{ host, port, role: 'secondary' }]
  })
  return [primary, ...replicas]
}

/**
 * Plans the changes that turn one group's rows into the wanted nodes. A group keeps the row of its primary, on which its shards depend, and no
 * two rows have the same address at any time.
 * `movesOnly` is for the time in which queries to the group wait for a new primary. Only addresses are then changed, because adding or removing a
 * row takes longer and may fail.
 */
export function nodeChanges(
  group: number,
  rows: readonly NodeRow[],
  wanted: readonly Node[],
  { movesOnly }: { readonly movesOnly: boolean },
): readonly NodeChange[] {
  const target = wanted.find(({ role }) => role === 'primary')
  const row = rows.find(({ role }) => role === 'primary')
  if (!target) return []
  const replicas = wanted.filter(({ role }) => role === 'secondary')
  const others = rows.filter((one) => one !== row)
  const obsoleteRows = others.filter((one) => one.role !== 'secondary' || !replicas.some((node) => isAt(one, node)))
  const missing = replicas.filter((node) => !others.some((one) => one.role === 'secondary' && isAt(one, node)))
  // A new group first gets only its primary, after any row with that address has been removed.
  if (!row)
    return [...obsoleteRows.filter((one) => isAt(one, target)).map(removal), { kind: 'add', group, node: target }]
  const moves = isAt(row, target) ? [] : movePrimary(row, target, obsoleteRows, missing)
  // An obsolete row is reused for a missing replica, by a change of its address.
  while (obsoleteRows.length > 0 && missing.length > 0) {
    const [from, to] = [obsoleteRows.shift(), missing.shift()]
    if (from && to) moves.push(move(from, to))
  }
  // Rows are added or removed only in a plan that changes no address, so after a move they are left to the next plan.
  if (movesOnly || moves.length > 0) return moves
  return [...obsoleteRows.map(removal), ...missing.map((node): NodeChange => ({ kind: 'add', group, node }))]
}

/**
 * Gives the primary's `row` the address `target`.
 * @param obsoleteRows rows that no longer stand for any member. This function removes the entries that it uses from `obsoleteRows` and from `missing`
 */
function movePrimary(row: NodeRow, target: Node, obsoleteRows: NodeRow[], missing: Node[]): NodeChange[] {
  const inTheWay = obsoleteRows.findIndex((one) => isAt(one, target))
  const [other] = inTheWay < 0 ? [] : obsoleteRows.splice(inTheWay, 1)
  if (!other) return [move(row, target)]
  // The new primary still has a row as a replica (`other`), which must give up its address. It gets the first of these that exists:
  // 1. the former primary's address, if that server is now a replica without a row;
  // 2. the address of another replica without a row;
  // 3. the former primary's address as a stand-in, although that server is down. A later plan removes the row.
  const former = { ...row, host: row.host.endsWith(DEMOTED) ? row.host.slice(0, -DEMOTED.length) : row.host }
  const formerIndex = missing.findIndex((node) => isAt(former, node))
  const [otherAddress = former] = missing.length === 0 ? [] : missing.splice(Math.max(0, formerIndex), 1)
  // If the primary's row still has the address that `other` is to get, it first moves to the dummy host.
  const aside = isAt(row, otherAddress) ? [move(row, { ...row, host: row.host + DEMOTED })] : []
  return [...aside, move(other, otherAddress), move(row, target)]
}

/** Returns the rows after the address changes among these steps. */
export function rowsAfterMoves(rows: readonly NodeRow[], steps: readonly NodeStep[]): readonly NodeRow[] {
  return rows.map((row) => {
    const last = steps.findLast((step) => typeof step !== 'string' && step.kind === 'move' && step.id === row.id)
    return typeof last === 'object' && last.kind === 'move' ? { ...row, host: last.host, port: last.port } : row
  })
}

type Address = Pick<Node, 'host' | 'port'>

function isAt(one: Address, other: Address): boolean {
  return one.host === other.host && one.port === other.port
}

function move({ id }: NodeRow, { host, port }: Address): NodeChange {
  return { kind: 'move', id, host, port }
}

function removal({ host, port }: NodeRow): NodeChange {
  return { kind: 'remove', host, port }
}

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
