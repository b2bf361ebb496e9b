import { closeSync, existsSync, ftruncateSync, openSync, unlinkSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { command } from './shell.ts'

/** Images are in memory, so that a busy disk of the machine is not an unplanned fault. The owner's PID follows the prefix. */
const IMAGE_PREFIX = '/dev/shm/matriarch-disk-'

const newImageName = (): string => `${IMAGE_PREFIX}${process.pid}-${process.hrtime.bigint()}`

/** An ext4 file system on a loop device, which can hang, turn read-only or fail. Needs root. */
export class Disk {
  readonly #path: string
  readonly #options: readonly string[]
  #device: string
  #image: number
  #freezes = 0
  #isMounted = false
  #queue: Promise<unknown> = Promise.resolve()

  private constructor(path: string, device: string, image: number, options: readonly string[]) {
    this.#options = ['errors=remount-ro', 'noatime', 'noinit_itable', ...options]
    this.#path = path
    this.#device = device
    this.#image = image
  }

  /** @param path an existing directory @throws if this machine has no loop devices or no ext4 */
  static async mount(path: string, sizeMb: number, mountOptions: readonly string[] = []): Promise<Disk> {
    const file = newImageName()
    const image = openSync(file, 'wx', 0o600)
    ftruncateSync(image, sizeMb * 2 ** 20)
    const device = await command(['losetup', '--find', '--show', file]).finally(() => unlinkSync(file))
    const disk = new Disk(path, device.trim(), image, mountOptions)
    try {
      await command(['mkfs.ext4', '-q', '-m', '0', '-b', '4096', '-E', 'lazy_journal_init=1', disk.#device])
      await disk.#mount()
    } catch (error) {
      await disk.close()
      throw error
    }
    return disk
  }

  /** Blocks writes in the kernel (process state D), while reads go on. Freezes may overlap. @returns a function that thaws it */
  async freeze(): Promise<() => Promise<void>> {
    await this.#whileMounted(async () => {
      if (this.#freezes === 0) await command(['fsfreeze', '--freeze', this.#path])
      this.#freezes += 1
    })
    return () =>
      this.#whileMounted(async () => {
        this.#freezes -= 1
        if (this.#freezes === 0) await command(['fsfreeze', '--unfreeze', this.#path])
      })
  }

  /** Makes the file system read-only until `remount`, as ext4 does when it finds corruption. */
  turnReadOnly(): Promise<void> {
    return this.#whileMounted(() => writeFile(`/sys/fs/ext4/${basename(this.#device)}/trigger_fs_error`, 'injected'))
  }

  /** The device answers every request with an I/O error from now on, and its data are gone. */
  fail(): Promise<void> {
    return this.#whileMounted(async () => {
      ftruncateSync(this.#image, 0)
      await command(['losetup', '--set-capacity', this.#device])
    })
  }

  /** @throws while a process has a file open on it */
  remount(): Promise<void> {
    return this.#whileMounted(async () => {
      await command(['umount', this.#path])
      this.#isMounted = false
      // The image is copied to a new loop device. A mount namespace that was created meanwhile keeps the old file system alive, and the two file
      // systems must not share blocks, or the lab itself damages the data. lab-power-loss.test.ts checks that on a PostgreSQL without an agent.
      const [former, formerImage, file] = [this.#device, this.#image, newImageName()]
      this.#image = openSync(file, 'wx', 0o600)
      this.#device = await command(['cp', '--sparse=always', `/proc/${process.pid}/fd/${formerImage}`, file])
        .then(async () => (await command(['losetup', '--find', '--show', file])).trim())
        .finally(() => unlinkSync(file))
      await command(['losetup', '--detach', former])
      closeSync(formerImage)
      // A boot runs the same check after an error. Exit code 1 means that it replayed the journal or repaired something.
      await command(['sh', '-c', 'e2fsck -p "$0" >&2 || [ $? = 1 ]', this.#device])
      await this.#mount()
    })
  }

  async close(): Promise<void> {
    await this.#whileMounted(async () => {
      if (this.#freezes > 0) await command(['fsfreeze', '--unfreeze', this.#path])
      this.#isMounted = false
      await command(['umount', '-l', this.#path])
    })
    await command(['losetup', '--detach', this.#device])
    closeSync(this.#image)
  }

  async #mount(): Promise<void> {
    await command(['mount', '-o', this.#options.join(','), this.#device, this.#path])
    this.#isMounted = true
  }

  /** Runs one step at a time, and none after the unmount, because fsfreeze would then hit the machine's own file system. */
  #whileMounted(step: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(() => (this.#isMounted ? step() : undefined))
    this.#queue = done.catch(() => {})
    return done
  }
}

/** Thaws and removes the disks of runs that were killed. */
export async function removeLeftOverDisks(): Promise<void> {
  const listing = await command(['losetup', '--list', '--noheadings', '--output', 'NAME,BACK-FILE'])
  for (const [, device = '', pid] of listing.matchAll(new RegExp(`^(\\S+)\\s+${IMAGE_PREFIX}(\\d+)-`, 'gm'))) {
    if (existsSync(`/proc/${pid}`)) continue
    // Each step fails where the killed run had already done it.
    const attempt = (...argv: string[]): Promise<string> => command(argv).catch(() => '')
    const path = (await attempt('findmnt', '--noheadings', '--first-only', '--output', 'TARGET', device)).trim()
    if (path !== '') {
      await attempt('fsfreeze', '--unfreeze', path)
      await attempt('umount', '-l', path)
    }
    await attempt('losetup', '--detach', device)
  }
}
