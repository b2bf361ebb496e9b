import { reinitialize } from '../../../src/ha/requests/reinitialize.ts'
import type { PgServer } from '../pg/server.ts'
import { includes } from '../pg/wal.ts'
import type { World } from '../world/world.ts'
import { holderOf } from './fault.ts'

const LOOK_MS = 5000

/** As `World.until`, while an operator runs `reinit` for each diverged member whose settings allow neither a rewind nor a new copy. */
export async function untilWithReinit(world: World, condition: () => boolean, limitMs: number): Promise<boolean> {
  const look = (): void => {
    const leader = holderOf(world)?.server
    for (const { name, agent, server } of world.hosts.values()) {
      if (!leader?.isWritable || !agent || !hasNoWayBack(server, leader)) continue
      world.trace.add(name, '!!! reinit, because its settings leave it no way back')
      const request = { force: false, fromLeader: true }
      agent.process.deliver(() => void reinitialize(agent.ha, request, new AbortController().signal))
    }
    timer = world.scheduler.after(LOOK_MS, look)
  }
  let timer = world.scheduler.after(LOOK_MS, look)
  const holds = await world.until(condition, limitMs, 250)
  timer.cancelled = true
  return holds
}

function hasNoWayBack({ canRewind, removal, files }: PgServer, leader: PgServer): boolean {
  if (canRewind || removal.removeOnDivergedTimelines || !files || !leader.files) return false
  return !includes(leader.files.position, files.position)
}
