import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { giveTo, serverUser } from '../../test/harness/server-user.ts'
import { command } from '../../test/harness/shell.ts'
import { until } from '../../test/harness/wait.ts'

const BLKIO = '/sys/fs/cgroup/blkio'
const READS_PER_SECOND = 3000
const BYTES_PER_SECOND = 125e6

/** Like a cloud volume: ext4 on a loop device of its own, and a control group of its own that limits reads from that device. */
export class Volume {
  readonly #folder = mkdtempSync(join(tmpdir(), 'matriarch-volume-'))
  readonly path = join(this.#folder, 'mount')
  #group = ''
  readonly #undo: (() => unknown)[] = []

  async open(sizeMb: number): Promise<void> {
    const own = /^\d+:blkio:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
    if (own === undefined || !existsSync(BLKIO)) throw new Error(`this benchmark needs cgroup v1 with ${BLKIO}`)
    const image = join(this.#folder, 'image')
    await command(['truncate', '--size', `${sizeMb}M`, image])
    // Without direct I/O the machine would cache the image as well.
    const device = (await command(['losetup', '--find', '--show', '--direct-io=on', image])).trim()
    this.#undo.push(() => command(['losetup', '--detach', device]))
    await command(['mkfs.ext4', '-q', '-m', '0', '-E', 'lazy_journal_init=1', device])
    mkdirSync(this.path)
    await command(['mount', '-o', 'noatime,noinit_itable', device, this.path])
    this.#undo.push(() => command(['umount', '-l', this.path]))
    for (const path of [this.#folder, this.path]) giveTo(serverUser(), path)
    this.#group = join(BLKIO, own, basename(this.#folder))
    mkdirSync(this.#group)
    this.#undo.push(() => until('the control group is empty', 30_000, () => (rmdirSync(this.#group), true)))
    const numbers = readFileSync(`/sys/block/${basename(device)}/dev`, 'utf8').trim()
    writeFileSync(join(this.#group, 'blkio.throttle.read_iops_device'), `${numbers} ${READS_PER_SECOND}`)
    writeFileSync(join(this.#group, 'blkio.throttle.read_bps_device'), `${numbers} ${BYTES_PER_SECOND}`)
  }

  /** Puts a process and its future children under the limit. */
  limit(pid: number): void {
    writeFileSync(join(this.#group, 'cgroup.procs'), String(pid))
  }

  /** Drops only this volume's files from the page cache. */
  async dropCache(): Promise<void> {
    await command(['sync', '--file-system', this.path])
    const drop = ['dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none']
    await command(['find', join(this.path, 'data'), '-type', 'f', '-size', '+100k', '-exec', ...drop, ';'])
  }

  async close(): Promise<void> {
    for (const step of this.#undo.splice(0).toReversed()) await step()
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
