import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { kubernetesProgram } from '../kubernetes.ts'
import { startProgram } from '../processes.ts'
import type { KubernetesLab } from './kubernetes-lab.ts'

/** The scheduler's volume plugins are disabled, because claims are plain directories here, without a PersistentVolume. */
const VOLUME_PLUGINS = ['VolumeBinding', 'VolumeZone', 'VolumeRestrictions', 'NodeVolumeLimits']

/** Lets the real kube-scheduler place the pods, by affinity, taints and topology. @returns a function that stops it */
export async function startScheduler({ api, nodes, folder }: KubernetesLab): Promise<() => Promise<unknown>> {
  const binary = kubernetesProgram('kube-scheduler')
  if (binary === null) throw new Error('there is no kube-scheduler: node scripts/kubernetes.mjs installs it')
  const file = join(folder, 'scheduler.json')
  const configuration = {
    apiVersion: 'kubescheduler.config.k8s.io/v1',
    kind: 'KubeSchedulerConfiguration',
    clientConnection: { kubeconfig: await api.kubeconfig() },
    leaderElection: { leaderElect: false },
    profiles: [{ plugins: { multiPoint: { disabled: VOLUME_PLUGINS.map((name) => ({ name })) } } }],
  }
  writeFileSync(file, JSON.stringify(configuration))
  mkdirSync(join(folder, 'logs'), { recursive: true })
  nodes.stopBinding()
  const options = { logFile: join(folder, 'logs/scheduler.log'), cwd: folder, user: null }
  const program = await startProgram([binary, `--config=${file}`, '--secure-port=0'], options)
  return () => {
    program.signal('SIGKILL')
    return program.ended
  }
}
