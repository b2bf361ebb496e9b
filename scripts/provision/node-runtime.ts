// What a real kubelet needs to run pods.
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { debian, unpack } from './apt.ts'
import { cached } from './cache.ts'
import { attempt, output, runs } from './command.ts'

export const PAUSE_IMAGE = 'localhost/pause:1'

/** @returns the directory that holds `usr/bin/containerd`, `usr/sbin/runc` and `usr/lib/cni`; fetched on first use */
export function containerRuntime(): string {
  const packages = ['containerd', 'runc', 'containernetworking-plugins']
  return cached('containerd-bookworm', (making) => unpack(debian('bookworm'), packages, making))
}

/** @returns an archive of the `pause` image, which holds a pod's namespaces; built on first use, so that no image registry is needed */
export function pauseImage(): string {
  const root = cached('pause-image', (making) => {
    const write = (name: string, value: unknown): void => writeFileSync(join(making, name), JSON.stringify(value))
    writeFileSync(join(making, 'pause.c'), 'int pause(void); int main(void) { for (;;) pause(); }\n')
    output('gcc', ['-static', '-o', 'pause', 'pause.c'], making)
    output('tar', ['cf', 'layer.tar', 'pause'], making)
    const layer = readFileSync(join(making, 'layer.tar'))
    write('config.json', {
      architecture: process.arch === 'x64' ? 'amd64' : process.arch,
      os: 'linux',
      config: { Entrypoint: ['/pause'] },
      rootfs: { type: 'layers', diff_ids: [`sha256:${createHash('sha256').update(layer).digest('hex')}`] },
    })
    write('manifest.json', [{ Config: 'config.json', RepoTags: [PAUSE_IMAGE], Layers: ['layer.tar'] }])
    output('tar', ['cf', 'pause.tar', 'manifest.json', 'config.json', 'layer.tar'], making)
  })
  return join(root, 'pause.tar')
}

const PROGRAMS = {
  etcd: 'etcd-server',
  iptables: 'iptables',
  ip: 'iproute2',
  gcc: 'gcc',
  openssl: 'openssl',
  'mkfs.ext4': 'e2fsprogs',
}

export const hasCgroupV1 = (): boolean => /^[1-9]\d*:memory:/m.test(readFileSync('/proc/self/cgroup', 'utf8'))

/** @returns why this machine can run no kubelets, in one line; `null`: it can */
export function whyNoNodes(): string | null {
  if (process.getuid?.() !== 0) return 'it needs root'
  if (!hasCgroupV1())
    return 'it needs cgroup v1, and this machine has only cgroup v2; boot with systemd.unified_cgroup_hierarchy=0'
  const absent = Object.entries(PROGRAMS).filter(([program]) => !runs('sh', '-c', 'command -v "$0"', program))
  if (absent.length > 0) return `it needs the packages ${absent.map(([, name]) => name).join(' ')}`
  if (!existsSync('/dev/loop-control')) return 'it needs loop devices'
  const probe = 'ip link add switch type bridge && ip link add one type veth peer name other && iptables -t nat -L'
  const tried = attempt(() => output('unshare', ['--pid', '--mount', '--net', '--cgroup', '--fork', 'sh', '-c', probe]))
  return 'missing' in tried ? `it needs namespaces with bridges and NAT: ${tried.missing}` : null
}
