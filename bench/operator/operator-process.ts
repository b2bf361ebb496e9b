import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { type Kubernetes, NAMESPACE } from '../../test/harness/kubernetes.ts'

/** Writes the settings that `startOperator` reads. */
export async function nameImage(api: Kubernetes): Promise<void> {
  if ((await api.ask('GET', `${NAMESPACE}/configmaps/settings`))?.status === 200) return
  await api.call('POST', `${NAMESPACE}/configmaps`, { metadata: { name: 'settings' }, data: { docker_image: 'first' } })
}

/** The operator as a process of this machine, for all namespaces. */
export function startOperator(kubeconfig: string, onLog: (text: string) => void = () => {}): ChildProcess {
  const launcher = { PATH: process.env['PATH'], MATRIARCH_NODE: process.execPath }
  const env = { ...launcher, KUBECONFIG: kubeconfig, WATCHED_NAMESPACE: '*', CONFIG_MAP_NAME: 'settings' }
  const child = spawn(resolve('bin/matriarch'), ['operator'], { env, stdio: ['ignore', 'ignore', 'pipe'] })
  child.stderr.setEncoding('utf8').on('data', onLog)
  return child
}

const TICK_MS = 10

/** Processor time so far, and resident memory now. */
export function costOf({ pid }: ChildProcess): { readonly cpuMs: number; readonly megabytes: number } {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ').slice(13, 15)
  const kilobytes = Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
  return { cpuMs: (Number(user) + Number(system)) * TICK_MS, megabytes: Math.ceil(kilobytes / 1024) }
}

/** The most resident memory so far, in MB of a million bytes. */
export function peakMegabytes({ pid }: ChildProcess): number {
  const kibibytes = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
  return Math.ceil((kibibytes * 1024) / 1e6)
}
