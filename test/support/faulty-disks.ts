/*
 * File systems that keep no more than POSIX promises: a file has the contents of its last fsync, and a directory the names of its
 * last fsync. Each folder of the root is a disk of its own. It works by wrapping node:fs/promises, so it sees only this process.
 */
import fs, {
  lstatSync,
  mkdirSync,
  promises,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'

/** Paths below the root, parents first, with a file's text or a link's target. */
export type Image = readonly (readonly [path: string, kind: Kind, text: string])[]
type Kind = 'directory' | 'file' | 'link'
type Entry = { readonly name: string; readonly inode: number; readonly kind: Kind; readonly target: string }
/** What survives a power loss although it was not synced: nothing, only directory entries, or everything. */
type Luck = 'nothing' | 'names' | 'all'

/** These calls run synchronously, because on a busy machine the thread pool would take most of the time. */
const READS = ['access', 'lstat', 'readdir', 'readlink', 'realpath', 'stat'] as const
const CHANGES = ['chmod', 'copyFile', 'mkdir', 'rename', 'rmdir', 'symlink', 'unlink', 'utimes'] as const
const { constants: _constants, ...real } = promises

export class FaultyDisks {
  /** Is called before each operation that changes something. If it throws, the operation fails. */
  beforeStep: (step: string) => void = () => {}
  readonly #root: string
  readonly #texts = new Map<number, string>()
  readonly #names = new Map<number, readonly Entry[]>()
  #boots = 0

  /** @param root on a file system that does not reuse inode numbers, such as tmpfs */
  constructor(root: string) {
    this.#root = root
    const step = (name: string, path: unknown): void => this.beforeStep(`${name} ${String(path).replace(root, '')}`)
    for (const name of [...READS, ...CHANGES])
      Reflect.set(promises, name, async (...args: unknown[]): Promise<unknown> => {
        if (CHANGES.some((change) => change === name)) step(name, args[0])
        return Reflect.apply(name === 'realpath' ? fs.realpathSync.native : fs[`${name}Sync`], fs, args)
      })
    promises.rm = async (path, options) => {
      const found = lstatSync(path, { throwIfNoEntry: !options?.force })
      if (options?.recursive && found?.isDirectory())
        for (const name of readdirSync(path)) await promises.rm(join(String(path), name), options)
      step('rm', path)
      if (found?.isDirectory()) fs.rmdirSync(path)
      else if (found) fs.unlinkSync(path)
    }
    Reflect.set(promises, 'writeFile', async (path: string, text: string, options?: { flush?: boolean }) => {
      step('write', path)
      writeFileSync(path, text, options)
      if (options?.flush) this.#sync(path)
    })
    Reflect.set(promises, 'open', async (path: string, flags: string | number, mode?: number) => {
      if (flags === 'wx') step('create', path)
      const fd = fs.openSync(path, flags, mode)
      return {
        stat: async () => fs.fstatSync(fd),
        read: async (...args: [Uint8Array, number, number, number]) => ({ bytesRead: fs.readSync(fd, ...args) }),
        chmod: async (wanted: number) => fs.fchmodSync(fd, wanted),
        writeFile: async (text: string) => writeFileSync(fd, text),
        close: async () => fs.closeSync(fd),
        sync: async () => {
          step('sync', path)
          this.#sync(path)
        },
      }
    })
    Reflect.set(promises, 'readFile', async (path: string, encoding?: BufferEncoding) =>
      path.endsWith('/boot_id') ? `boot ${this.#boots}` : readFileSync(path, encoding),
    )
    syncBuiltinESMExports()
  }

  close(): void {
    Object.assign(promises, real)
    syncBuiltinESMExports()
    rmSync(this.#root, { recursive: true })
  }

  /**
   * Lists the states that a power loss may leave now: each `Luck` on all disks alike, and each case in which one disk keeps all unsynced data and the
   * others none, or the reverse.
   */
  afterPowerLoss(): readonly Image[] {
    const disks = readdirSync(this.#root)
    const of = (luck: Luck): Image[] =>
      disks.map((disk) => this.#image(disk, lstatSync(join(this.#root, disk)).ino, luck))
    const [nothing, all] = [of('nothing'), of('all')]
    const mixed = disks.flatMap((_, i) => [nothing.with(i, all[i] ?? []), all.with(i, nothing[i] ?? [])])
    return [nothing, of('names'), all, ...mixed].map((images) => images.flat())
  }

  boot(image: Image): void {
    this.#boots += 1
    this.#texts.clear()
    this.#names.clear()
    for (const disk of readdirSync(this.#root)) rmSync(join(this.#root, disk), { recursive: true })
    for (const [name, kind, text] of image) {
      const path = join(this.#root, name)
      if (kind === 'directory') mkdirSync(path, { mode: 0o700 })
      else if (kind === 'link') symlinkSync(text, path)
      else writeFileSync(path, text, { mode: 0o600 })
    }
    for (const [name, kind] of image) if (kind !== 'link') this.#sync(join(this.#root, name))
  }

  #sync(path: string): void {
    const found = fs.statSync(path)
    if (found.isDirectory()) this.#names.set(found.ino, entriesOf(path))
    else this.#texts.set(found.ino, readFileSync(path, 'utf8'))
  }

  #image(directory: string, inode: number, luck: Luck): Image {
    const entries = luck === 'nothing' ? (this.#names.get(inode) ?? []) : entriesOf(join(this.#root, directory))
    const below = entries.flatMap((entry): Image => {
      const path = join(directory, entry.name)
      if (entry.kind === 'directory') return this.#image(path, entry.inode, luck)
      if (entry.kind === 'link') return [[path, 'link', entry.target]]
      const text = luck === 'all' ? readFileSync(join(this.#root, path), 'utf8') : this.#texts.get(entry.inode)
      return [[path, 'file', text ?? '']]
    })
    return [[directory, 'directory', ''], ...below]
  }
}

function entriesOf(directory: string): readonly Entry[] {
  return readdirSync(directory).map((name) => {
    const path = join(directory, name)
    const found = lstatSync(path)
    if (found.isSymbolicLink()) return { name, inode: found.ino, kind: 'link', target: readlinkSync(path) }
    return { name, inode: found.ino, kind: found.isDirectory() ? 'directory' : 'file', target: '' }
  })
}
