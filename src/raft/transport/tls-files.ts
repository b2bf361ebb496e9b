import { X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { createSecureContext } from 'node:tls'

/** Where the certificates of the group lie (`raft.cacert`, `raft.cert`, `raft.key`). */
export interface TlsPaths {
  /** This CA must sign only the members of this group. */
  readonly cacert: string
  readonly cert: string
  /** This may be the same file as the certificate. */
  readonly key: string
}

export interface TlsMaterial {
  readonly ca: Buffer
  readonly cert: Buffer
  readonly key: Buffer
}

/** Holds the TLS certificates of the built-in Raft, and reads them again when a file has changed, so that a renewal needs no restart. */
export class TlsFiles {
  readonly #paths: TlsPaths
  readonly #warn: (text: string) => void
  /** The inode, size and modification time of each file from which `#material` was read, by which a change is noticed. */
  #stamp: string
  #material: TlsMaterial
  /** Why the changed files could not be used at the last attempt. */
  #problem: string | null = null

  private constructor(paths: TlsPaths, warn: (text: string) => void, read: { stamp: string; material: TlsMaterial }) {
    this.#paths = paths
    this.#warn = warn
    this.#stamp = read.stamp
    this.#material = read.material
  }

  /**
   * @param warn is called once with the reason if changed files cannot be used
   * @returns the files, or the reason why they cannot be used
   */
  static open(paths: TlsPaths, warn: (text: string) => void): TlsFiles | string {
    const stamp = stampOf(paths)
    const material = read(paths)
    return typeof material === 'string' ? material : new TlsFiles(paths, warn, { stamp, material })
  }

  /**
   * Returns the same object for as long as no file changes. If changed files cannot be used, the former ones stay in force. They are then tried again
   * at each call, because a remedy such as `chown` does not change their stamp.
   */
  get material(): TlsMaterial {
    const stamp = stampOf(this.#paths)
    const fresh = stamp === this.#stamp ? this.#material : read(this.#paths)
    if (typeof fresh === 'string') {
      if (fresh !== this.#problem) this.#warn(`${fresh}; the former certificate stays in use`)
      this.#problem = fresh
    } else {
      this.#stamp = stamp
      this.#material = fresh
      this.#problem = null
    }
    return this.#material
  }

  /** @returns the expiry date of this member's own certificate, or `null` if it has not expired */
  expiredSince(wallMs: number): string | null {
    const { validTo } = new X509Certificate(this.#material.cert)
    return Date.parse(validTo) < wallMs ? validTo : null
  }
}

/** Reads the three files, and checks that OpenSSL accepts them together. A string says why they cannot be used. */
function read(paths: TlsPaths): TlsMaterial | string {
  try {
    const material = { ca: file('cacert', paths.cacert), cert: file('cert', paths.cert), key: file('key', paths.key) }
    try {
      createSecureContext(material)
    } catch (error) {
      return `raft.cacert, raft.cert and raft.key (${Object.values(paths).join(', ')}) do not fit: ${opensslReason(error)}`
    }
    return material
  } catch (error) {
    return (error as Error).message
  }
}

function file(key: string, path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new Error(`raft.${key}: cannot read ${path}: ${code ?? 'unreadable'}`, { cause: error })
  }
}

function stampOf({ cacert, cert, key }: TlsPaths): string {
  return [cacert, cert, key].map(stampOfFile).join()
}

/** The stamp is empty if the file cannot be reached. The attempt to read it then gives the reason. */
function stampOfFile(path: string): string {
  try {
    const { ino, size, mtimeMs } = statSync(path)
    return `${ino}/${size}/${mtimeMs}`
  } catch {
    return ''
  }
}

/** Extracts the reason from an OpenSSL error, which also contains codes and function names. */
export function opensslReason(error: unknown): string {
  const { reason, message } = error as { readonly reason?: string; readonly message: string }
  return reason ?? /SSL routines:[^:]*:([^:]+)/.exec(message)?.[1] ?? message
}
