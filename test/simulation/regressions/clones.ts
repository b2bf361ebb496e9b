import { removeClone, startClone } from '../faults/clones.ts'
import type { Scenario } from '../scenario.ts'
import { misreading } from '../world/filters.ts'

export const clonedPrimary: Scenario = {
  name: 'a clone of the primary starts at another address and cannot reach it',
  config: { synchronous_mode: true },
  guard: {
    name: 'a member key from another host has to expire before its name is used',
    out: {
      filters: misreading((view, { name, member }) =>
        name === member ? view : { ...view, members: view.members.filter((one) => one.name !== member) },
      ),
    },
  },
  async play(stage) {
    const { world, leader } = stage
    const clone = startClone(world, leader)
    world.network.cutBothWays(clone.name, leader.name)
    await world.until(() => clone.hasHadItsName, 60_000)
    stage.expect(
      !clone.hasHadItsName && stage.primary === leader,
      'the original stays the primary, and the clone stays out',
    )
    removeClone(world, clone)
    await stage.settled()
  },
}
