import { dirname, join } from 'node:path'
import type { ControlGroup } from '../../test/harness/control-group.ts'
import type { Member } from '../../test/harness/member.ts'
import { command } from '../../test/harness/shell.ts'

const READ_BYTES_A_SECOND = 125e6

export type HostGroups = Readonly<Record<'cpu' | 'memory' | 'blkio', ControlGroup>>

/**
 * Gives a member, before its first start, what a host of its own has. A cached page counts for the group that read it first, so a shared
 * Node.js would never be paged out. The disks are in memory, so without a throttle a page would come back at no cost.
 */
export async function equip(member: Member, groups: HostGroups, launcher: readonly string[]): Promise<void> {
  const disk = dirname(member.dataDir)
  const node = join(disk, 'node')
  await command(['dd', `if=${process.execPath}`, `of=${node}`, 'bs=4M', 'oflag=direct', 'conv=excl,fsync'])
  await command(['chmod', '755', node])
  const device = (await command(['mountpoint', '--fs-devno', disk])).trim()
  groups.blkio.set('blkio.throttle.read_bps_device', `${device} ${READ_BYTES_A_SECOND}`)
  member.addEnvironment({ MATRIARCH_NODE: node })
  member.launcher = [...Object.values(groups).flatMap((group) => group.launcher), ...launcher]
}
