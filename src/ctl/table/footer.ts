import { lockOwner } from '../../cluster/keys/view.ts'
import { scheduledSwitchover } from '../../cluster/reports/member-rows.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import type { Group, Snapshot } from '../dcs/snapshot.ts'

/** The maximum length of the list of routers, in characters. */
const ROUTERS_SHOWN = 200

/** The lines below the table: maintenance mode, a scheduled switchover, and problems that need a DBA (spec ctl.md 4.7). */
export function footer(snapshot: Snapshot, withRouters: boolean): string {
  return snapshot.groups
    .flatMap((group) => {
      const lines = groupLines(group, withRouters)
      return lines.length > 0 && snapshot.extent === 'formation' ? [`Citus group: ${group.number}`, ...lines] : lines
    })
    .map((line) => `${line}\n`)
    .join('')
}

function groupLines(group: Group, withRouters: boolean): string[] {
  const lines = group.settings.paused ? [' Maintenance mode: on'] : []
  const swap = group.settings.clusterSwap
  if (swap)
    lines.push(
      ` Unfinished swap with cluster ${inOneLine(swap.peer, ROUTERS_SHOWN)} (${swap.phase}): swap-clusters resumes it, --rollback undoes it`,
    )
  const scheduled = scheduledSwitchover(group.view)
  if (scheduled && (scheduled.from || scheduled.to)) {
    lines.push(` Switchover scheduled at: ${scheduled.at}`)
    if (scheduled.from) lines.push(`${'from'.padStart(24)}: ${scheduled.from}`)
    if (scheduled.to) lines.push(`${'to'.padStart(24)}: ${scheduled.to}`)
  }
  const routers = group.view.members.find(({ name }) => name === lockOwner(group.view))?.data.routers ?? []
  const isFailing = group.view.members.some(({ data }) => data.problems.some(({ code }) => code === 'router_fails'))
  if (withRouters && routers.length > 0)
    lines.push(
      ` ${isFailing ? 'Routers' : 'Clients wait when the primary moves'}: ${inOneLine(routers.join(', '), ROUTERS_SHOWN)}`,
    )
  for (const { name, data } of group.view.members)
    for (const { text } of data.problems) lines.push(` Problem of ${name}: ${text}`)
  return lines
}
