// Makes one host short of CPU time or memory, through a control group that exists only during the fault.
import { ControlGroup } from '../harness/control-group.ts'
import { processesOn } from '../harness/host-processes.ts'
import type { End } from './gray-faults.ts'

/** @param share the part of one CPU that all processes of the host get together */
export function limitCpu(namespace: string, share: number): End {
  const group = new ControlGroup('cpu', namespace)
  group.set('cpu.cfs_quota_us', Math.round(group.get('cpu.cfs_period_us') * share))
  group.take(processesOn(namespace))
  return () => group.dissolve()
}

/** The host gets only this much more memory, including page cache. A process that finds none waits, as on a host that thrashes. */
export function limitMemory(namespace: string, mb: number): End {
  const group = new ControlGroup('memory', namespace)
  group.set('memory.oom_control', 1)
  group.set('memory.limit_in_bytes', Math.round(mb) * 2 ** 20)
  group.take(processesOn(namespace))
  return () => {
    group.set('memory.limit_in_bytes', -1)
    return group.dissolve()
  }
}

/** @throws if this machine does not permit these faults */
export async function tryControlGroups(): Promise<void> {
  for (const controller of ['cpu', 'memory'] as const) await new ControlGroup(controller, 'probe').remove()
}
