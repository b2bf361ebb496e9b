import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import type { Host } from '../../harness/host.ts'
import { command } from '../../harness/shell.ts'
import { until } from '../../harness/wait.ts'

/** Emulation on a busy machine is a hundred times slower than a real host. */
export const SLOW_MS = 600_000

/** A root shell on the second serial port: a line with a script comes in, a line with its status and output goes out. */
const SHELL = `exec <> /dev/ttyS1 >&0
stty raw -echo
echo ready
while read -r script; do
  output=$(printf %s "$script" | base64 -d | sh -e 2>&1)
  echo "$? $(printf %s "$output" | base64 -w 0)"
done
`
const SHELL_UNIT = (address: string): string => `[Service]
ExecStartPre=modprobe -a virtio_pci virtio_net virtio-rng
ExecStartPre=ip address add ${address}/24 dev eth0
ExecStartPre=ip link set eth0 up
ExecStart=sh /usr/local/bin/serial-shell
[Install]
WantedBy=multi-user.target
`
/** These units are masked: Debian's own PostgreSQL cluster, and services that would only use CPU time. */
const MASKED = [
  'postgresql.service',
  'getty.target',
  'timers.target',
  'systemd-udev-trigger.service',
  'systemd-logind.service',
  'e2scrub_reap.service',
  'systemd-journal-flush.service',
  'systemd-update-utmp.service',
  'systemd-update-utmp-runlevel.service',
  'systemd-random-seed.service',
  'modprobe@.service',
]
const KERNEL_OPTIONS = [
  'root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet mitigations=off no_timer_check net.ifnames=0',
  `systemd.journald.forward_to_console=1 systemd.log_level=notice systemd.default_timeout_start_sec=${SLOW_MS / 1000}`,
]
/**
 * Raises the priority of QEMU, because the guest's leases expire in real time however busy this machine is. If Linux schedules by session
 * (autogroup), the priority of QEMU's session is raised too.
 */
const WITH_PRIORITY = 'test ! -e /proc/self/autogroup || echo -5 > /proc/self/autogroup; exec nice -n -5 "$@"'

export interface Contents {
  /** Debian's file system, with a kernel. */
  readonly archive: string
  /** A package to install. */
  readonly deb: string
  /** The contents of additional files, by absolute path. */
  readonly files: Readonly<Record<string, string>>
}

/** A Debian host in QEMU, without KVM. It takes the place of a host of a `Network`, and reaches nothing else. */
export class EmulatedHost {
  readonly #folder: string
  readonly #namespace: string
  #qemu: ChildProcess | null = null
  #lines: string[] = []
  /** When its kernel reset it, or QEMU ended otherwise, by `performance.now()`; `null` while it runs. */
  endedAt: number | null = null

  private constructor(folder: string, namespace: string) {
    this.#folder = folder
    this.#namespace = namespace
  }

  static async create(folder: string, place: Host, { archive, deb, files }: Contents): Promise<EmulatedHost> {
    const added = join(folder, 'added')
    const own = { '/usr/local/bin/serial-shell': SHELL, '/etc/systemd/system/shell.service': SHELL_UNIT(place.address) }
    for (const [path, text] of Object.entries({ ...own, ...files, '/etc/hosts': '127.0.0.1 localhost\n' })) {
      mkdirSync(dirname(join(added, path)), { recursive: true })
      writeFileSync(join(added, path), text)
    }
    const makeDisk = `mkdir root
      mount -t tmpfs -o mode=755 tmpfs root
      tar -C root --numeric-owner -xf "$0"
      cp -r added/. root
      cp "$1" root/new.deb
      chroot root sh -ec 'dpkg -i new.deb; rm new.deb; systemctl enable shell; systemctl mask ${MASKED.join(' ')}'
      cp root/boot/vmlinuz-* kernel
      mkfs.ext4 -q -E lazy_itable_init=0 -d root disk 3G`
    const inPrivateMounts = ['--mount', 'sh', '-ec', makeDisk, archive, deb]
    await promisify(execFile)('unshare', inPrivateMounts, { cwd: folder, timeout: SLOW_MS })
    const connect = `address flush dev eth0
      tuntap add tap0 mode tap
      link add switch up type bridge
      link set eth0 master switch
      link set tap0 master switch up`
    await command(['ip', '-n', `${place.namespace}`, '-batch', '-'], connect)
    return new EmulatedHost(folder, `${place.namespace}`)
  }

  /** What the kernel and all services have logged, over all boots. */
  get console(): string {
    return readFileSync(join(this.#folder, 'console'), 'utf8')
  }

  /** Boots the host. A reset of the guest ends QEMU, so that the test can tell when it happened. The next call boots from the same disk. */
  async boot(memoryMb: number): Promise<void> {
    // The guest has one CPU, and room for a second. Without that room, QEMU 7.2's NVMe disk often stops answering under a burst of writes, such as
    // the replay of the file system's journal after a reset.
    const machine = `-accel tcg -cpu Westmere -smp 1,maxcpus=2 -m ${memoryMb} -nodefaults -display none -no-reboot -kernel kernel
      -drive id=disk,file=disk,format=raw,if=none,cache=unsafe -device nvme,drive=disk,serial=1 -device virtio-rng-pci
      -netdev tap,id=net,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=net,romfile=
      -chardev file,id=log,path=console,append=on -serial chardev:log -serial stdio`
    const wrappers = [
      '--pdeathsig',
      'KILL',
      'sh',
      '-c',
      WITH_PRIORITY,
      'sh',
      'nsenter',
      `--net=/run/netns/${this.#namespace}`,
    ]
    const words = [...wrappers, 'qemu-system-x86_64', ...machine.split(/\s+/), '-append', KERNEL_OPTIONS.join(' ')]
    const qemu = spawn('setpriv', words, { cwd: this.#folder, detached: true, stdio: ['pipe', 'pipe', 'inherit'] })
    this.#qemu = qemu
    this.#lines = []
    this.endedAt = null
    qemu.once('exit', () => {
      this.endedAt = performance.now()
    })
    qemu.stdin.on('error', () => {})
    createInterface(qemu.stdout).on('line', (line) => this.#lines.push(line))
    await this.#nextLine('the host has booted')
  }

  /** Runs a script as root, one at a time. @returns what it printed @throws with that when it fails */
  async do(script: string): Promise<string> {
    this.#qemu?.stdin?.write(`${Buffer.from(script).toString('base64')}\n`)
    const [status, encoded = ''] = (await this.#nextLine(script)).split(' ')
    const output = Buffer.from(encoded, 'base64').toString()
    if (status !== '0') throw new Error(`status ${status} of:\n${script}\n${output}`)
    return output
  }

  async #nextLine(what: string): Promise<string> {
    await until(what, SLOW_MS, () => this.#lines.length > 0 || this.endedAt !== null)
    const line = this.#lines.shift()
    if (line === undefined) throw new Error(`the host was reset or has ended, before: ${what}`)
    return line
  }

  async powerOff(): Promise<void> {
    if (this.#qemu === null || this.endedAt !== null) return
    this.#qemu.kill('SIGKILL')
    await once(this.#qemu, 'exit')
  }
}
