// One node: containerd, a kubelet and kube-proxy in namespaces and cgroups of their own, and a disk for its volumes.
import {
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { tini } from '../../scripts/provision/containers.ts'
import { containerRuntime, PAUSE_IMAGE } from '../../scripts/provision/node-runtime.ts'
import { systemIoctl } from '../../src/fence/linux-watchdog.ts'
import { sh } from '../harness/checkouts.ts'
import { command } from '../harness/shell.ts'
import { until } from '../harness/wait.ts'
import { type Cgroup, childCgroup, createCgroup, hierarchies, removeCgroup, within } from './cgroups.ts'
import { Daemon, flags } from './daemon.ts'
import { LOGS } from './enclosure.ts'
import { addressOf, createNetwork, namespaceOf, PODS, podsOf, removeNetwork, SERVICES, unplug } from './network.ts'

const DISK = '/var/lib/volumes'
export const VOLUMES = Array.from({ length: 6 }, (_, i) => `${DISK}/${i + 1}`)
const EXT4_IOC_SHUTDOWN = 0x8004587d
const WITHOUT_FLUSH = 2

/**
 * A kubelet sets these kernel parameters for the whole machine unless they have these values. So the lab mounts plain files with the values over
 * them.
 */
const KERNEL_PARAMETERS = {
  'vm/overcommit_memory': 1,
  'vm/panic_on_oom': 0,
  'kernel/panic': 10,
  'kernel/panic_on_oops': 1,
  'kernel/keys/root_maxkeys': 1_000_000,
  'kernel/keys/root_maxbytes': 25_000_000,
}

interface Running {
  readonly pid: number
  readonly kubelet: Daemon
  readonly daemons: readonly Daemon[]
}

export class Machine {
  readonly number: number
  readonly name: string
  readonly #lab: string
  readonly #home: string
  readonly #disk: string
  readonly #cgroup: Cgroup
  #running: Running | null = null

  /** @param lab the lab's folder */
  constructor(number: number, lab: string) {
    this.number = number
    this.name = `n${number}`
    this.#lab = lab
    this.#home = join(lab, 'memory', this.name)
    this.#disk = join(realpathSync(lab), `${this.name}.disk`)
    this.#cgroup = childCgroup(this.name)
  }

  get kubelet(): Daemon {
    return this.#up().kubelet
  }

  async boot(): Promise<void> {
    if (!existsSync(this.#disk)) await this.#install()
    if (this.number !== 0) await createNetwork(this.number)
    createCgroup(this.#cgroup)
    const network = ['nsenter', `--net=${namespaceOf(this.number)}`]
    const separate = ['unshare', '--pid', '--mount', '--cgroup', '--ipc', '--uts', '--mount-proc', '--kill-child']
    const idle = [tini(), '--', 'sleep', 'infinity']
    const init = new Daemon(`${this.name}/init`, [...within(this.#cgroup), ...network, ...separate, ...idle])
    // unshare starts tini, which starts sleep. The namespaces are complete only when sleep runs.
    const pid = await until(`${this.name} has booted`, 60_000, () =>
      init.processes().find((one) => readFileSync(`/proc/${one}/comm`, 'utf8') === 'sleep\n'),
    )
    const enter = this.#enter(pid)
    for (const step of this.#setUp()) await command([...enter, ...step])
    const start = (program: string, options: Parameters<typeof flags>[0]): Daemon =>
      new Daemon(`${this.name}/${program}`, [...enter, program, ...flags(options)])
    const containerd = start('containerd', { config: join(this.#home, 'containerd.toml') })
    await until(`containerd runs on ${this.name}`, 60_000, () =>
      existsSync(`/proc/${pid}/root/run/containerd/containerd.sock`),
    )
    const kubeconfig = join(this.#lab, 'node.conf')
    const config = join(this.#home, 'kubelet.json')
    const kubelet = start('kubelet', { config, kubeconfig, 'node-ip': addressOf(this.number) })
    const untouched = { 'conntrack-max-per-core': 0, 'oom-score-adj': 0 }
    const proxy = start('kube-proxy', { kubeconfig, 'cluster-cidr': PODS, ...untouched })
    this.#running = { pid, kubelet, daemons: [init, containerd, kubelet, proxy] }
  }

  /** The network is unplugged first, because a dead host closes no connection. The volumes lose what was not flushed. */
  async powerOff(): Promise<void> {
    const { pid, daemons } = this.#up()
    await unplug(this.number)
    await this.#cutDisk(`/proc/${pid}/root${DISK}`)
    for (const daemon of daemons) daemon.kill()
    this.#running = null
    await removeCgroup(this.#cgroup)
    await removeNetwork(this.number)
    // Otherwise `mount` would reuse the old loop device, with the file system that is shut down.
    await until(`the disk of ${this.name} is free`, 60_000, () => this.#loopDevice() === undefined)
  }

  /** Runs a bash script with the lab's programs in this node's network. It outlives a loss of power. */
  async inNetwork(script: string): Promise<void> {
    await sh('.', '"$@"', 'nsenter', `--net=${namespaceOf(this.number)}`, 'bash', '-c', script)
  }

  async importImage(archive: string): Promise<void> {
    await sh('.', '"$@"', ...this.#enter(this.#up().pid), 'ctr', '--namespace=k8s.io', 'images', 'import', archive)
  }

  /** Copies the images of a node that has run no pod, before this node's first boot. Unpacking them again would take far longer. */
  async copyImages(from: Machine): Promise<void> {
    // Layers never change, so they are shared. containerd's databases are not.
    const script = 'mkdir -p "$1" && cp -al containerd "$1" && cp --parents --remove-destination containerd/*/*.db "$1"'
    await sh(join(from.#home, 'lib'), script, join(this.#home, 'lib'))
  }

  #up(): Running {
    if (!this.#running) throw new Error(`${this.name} is switched off`)
    return this.#running
  }

  #enter(pid: number): readonly string[] {
    const namespaces = ['--mount', '--net', '--pid', '--uts', '--ipc', '--cgroup']
    return [...within(this.#cgroup), 'nsenter', `--target=${pid}`, ...namespaces]
  }

  #setUp(): readonly (readonly string[])[] {
    const bind = (from: string, to: string): readonly string[] => ['mount', '--bind', from, to]
    const cgroup = ['mount', '--mkdir', '-t', 'cgroup', '-o']
    return [
      ['hostname', this.name],
      ['mount', '-t', 'sysfs', '-o', 'ro', 'sysfs', '/sys'],
      ['mount', '-t', 'tmpfs', 'tmpfs', '/sys/fs/cgroup'],
      ...hierarchies().map(({ name, mountOptions }) => [...cgroup, mountOptions, 'cgroup', `/sys/fs/cgroup/${name}`]),
      ['mount', '-t', 'tmpfs', 'tmpfs', '/run'],
      bind(join(this.#home, 'lib'), '/var/lib'),
      bind(join(LOGS, this.name), '/var/log'),
      ['mount', '--mkdir', '-o', 'loop', this.#disk, DISK],
      ['mkdir', '-p', ...VOLUMES],
      // Only the parameters of this node's network stay writable.
      bind('/proc/sys/net', '/proc/sys/net'),
      ['mount', '--rbind', '/proc/sys', '/proc/sys'],
      ['mount', '-o', 'remount,bind,ro', '/proc/sys'],
      ...Object.keys(KERNEL_PARAMETERS).map((name) => bind(join(this.#home, 'sys', name), `/proc/sys/${name}`)),
      ['mount', '--make-rshared', '/'],
    ]
  }

  async #install(): Promise<void> {
    const write = (name: string, text: string): void => {
      mkdirSync(join(this.#home, name, '..'), { recursive: true })
      writeFileSync(join(this.#home, name), text)
    }
    for (const folder of [join(this.#home, 'lib'), join(LOGS, this.name)]) mkdirSync(folder, { recursive: true })
    for (const [name, value] of Object.entries(KERNEL_PARAMETERS)) write(`sys/${name}`, `${value}\n`)
    const routes = [PODS, SERVICES, '192.0.2.0/24'].map((dst) => ({ dst }))
    const plugins = [{ type: 'ptp', ipam: { type: 'host-local', subnet: podsOf(this.number), routes } }]
    write('cni/10.conflist', JSON.stringify({ cniVersion: '1.0.0', name: 'pods', plugins }))
    write('containerd.toml', containerdConfiguration(join(this.#home, 'cni')))
    write('kubelet.json', JSON.stringify(kubeletConfiguration(this.number, join(this.#lab, 'tls.crt'))))
    await command(['mkfs.ext4', '-q', this.#disk, '8G'])
  }

  /** @returns the number of the device */
  #loopDevice(): number | undefined {
    const isOfDisk = (name: string): boolean => {
      const file = `/sys/block/${name}/loop/backing_file`
      return existsSync(file) && readFileSync(file, 'utf8').trim() === this.#disk
    }
    const name = readdirSync('/sys/block').find(isOfDisk)
    return name === undefined ? undefined : statSync(`/dev/${name}`).rdev
  }

  async #cutDisk(mounted: string): Promise<void> {
    const ioctl = await systemIoctl()
    if (!ioctl) throw new Error('a power loss needs the optional dependency koffi')
    const descriptor = openSync(mounted, 'r')
    try {
      // Only the node's loop device may be shut down, because any other device would be a disk of the real machine.
      if (fstatSync(descriptor).dev !== this.#loopDevice()) throw new Error(`${mounted} is not on ${this.#disk}`)
      ioctl(descriptor, EXT4_IOC_SHUTDOWN, Buffer.from(Uint32Array.of(WITHOUT_FLUSH).buffer))
    } finally {
      closeSync(descriptor)
    }
  }
}

function containerdConfiguration(cni: string): string {
  return `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${PAUSE_IMAGE}"
  restrict_oom_score_adj = true
  disable_apparmor = true
  cni = {bin_dir = "${containerRuntime()}/usr/lib/cni", conf_dir = "${cni}"}
`
}

function kubeletConfiguration(node: number, clientCAFile: string): object {
  const [, openFiles] = /^Max open files +\d+ +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? []
  return {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    authentication: { x509: { clientCAFile } },
    clusterDNS: [addressOf(0)],
    clusterDomain: 'cluster.local',
    resolvConf: '',
    oomScoreAdj: 0,
    maxOpenFiles: Number(openFiles),
    failSwapOn: false,
    localStorageCapacityIsolation: false,
    evictionHard: { 'memory.available': '10Mi' },
    imageGCHighThresholdPercent: 100,
    volumePluginDir: '/var/lib/volume-plugins',
    registerWithTaints: node === 0 ? [{ key: 'control-plane', effect: 'NoSchedule' }] : [],
  }
}
