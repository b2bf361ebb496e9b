import { readdir, readFile, rm, stat } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { dirname, join, resolve, sep } from 'node:path'
import type { Instant } from '../../cluster/time.ts'
import type { ClientGate } from '../../ports/postgres-settings.ts'
import type { Context } from '../context.ts'
import { dataDirectoryModes, errorCode, errorText, readText, replaceFile } from '../files.ts'
import { nullableText, textColumn } from '../sql.ts'
import type { SqlSessions } from '../sql-sessions.ts'
import type { WatchedServer } from '../watched-server.ts'
import { gateBlock, markedBlock, ruleLines, withoutGate } from './gate-rules.ts'
import { ownAddresses, rejectOtherHosts } from './other-hosts.ts'

/** In the data directory. It names the file that has the block. */
const NOTE = 'matriarch.gate'
/** The user's file need not be UTF-8, and every byte of it has to stay. */
const BYTES = 'latin1'
/** As in PostgreSQL. */
const INCLUDE_DEPTH_MAX = 10

/** A rule that loads but cannot match, such as `hostssl` with `ssl = off`, has an error too, but keeps its type. */
const RULES_IN_USE = `SELECT pg_catalog.current_setting('hba_file') AS path,
  (SELECT error FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL AND type IS NULL LIMIT 1) AS error`

interface GateParts extends Pick<Context, 'clock' | 'config' | 'log'> {
  readonly server: WatchedServer
  readonly sql: SqlSessions
}

/**
 * Keeps clients out by a block at the top of pg_hba.conf. Invariant: the note exists whenever the file has the block or the
 * server may still use it. So an agent that is killed at any point leaves a gate that the next one finds and opens.
 */
export class HbaGate implements ClientGate {
  readonly #parts: GateParts
  readonly #listeners = new Set<() => void>()
  #turn: Promise<unknown> = Promise.resolve()
  /** The file with the block; `null`: none has it. */
  #path: string | null = null
  /** The addresses of this host, while a new cluster lacks the lock. No standby is awaited then, so `closedAt` stays `null`. */
  #newClusterAt: readonly string[] | null = null
  closedAt: Instant | null = null
  /** Members whose agents would copy the block with the data directory, and never remove it. */
  olderMembers: () => readonly string[] = () => []

  constructor(parts: GateParts) {
    this.#parts = parts
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Finds the gate as the agent before has left it. */
  async adopt(): Promise<void> {
    this.#path = await readText(this.#note)
    if (this.#path !== null) this.#set(this.#parts.clock.now())
  }

  /** This host gets in as any role: `post_bootstrap` may log in as one that it has just made. */
  async holdNewCluster(): Promise<void> {
    this.#newClusterAt = await ownAddresses(this.#parts.config())
  }

  async releaseNewCluster(signal: AbortSignal): Promise<void> {
    if (this.#newClusterAt === null) return
    this.#newClusterAt = null
    // Should this attempt fail, it is an ordinary closed gate, and its watcher tries again.
    const closedAt = this.#parts.clock.now()
    this.#set(closedAt)
    await this.open(closedAt, signal)
  }

  /** A custom bootstrap ends by restoring the file of the backup. The caller reloads. */
  async afterRestore(path: string): Promise<void> {
    if (this.#newClusterAt !== null) await this.#inTurn(() => this.#close(path))
  }

  /** While no server runs. A copy of another member may have brought that one's block along. */
  beforeStart(path: string, closes: boolean): Promise<void> {
    return this.#inTurn(async () => {
      for (const one of new Set([this.#path ?? path, path])) await this.#removeBlock(one)
      await this.#forget()
      if (closes || this.#newClusterAt !== null) await this.#close(path)
      else this.#set(null)
    })
  }

  /** Of the running server. @param configured the file to use where the server does not say */
  beforePromotion(configured: string, signal: AbortSignal): Promise<void> {
    return this.#inTurn(async () => {
      const { path = configured, error = null } = (await this.#rulesInUse(signal)) ?? {}
      // PostgreSQL ignores a file with an error, at this reload and at the one that would open the gate.
      if (error !== null) return this.#unenforced(path, error)
      await this.#close(path)
      this.#parts.server.reload()
    })
  }

  open(closedAt: Instant, signal: AbortSignal): Promise<string | null> {
    return this.#inTurn(async () => {
      if (closedAt !== this.closedAt) return null
      if (this.#path !== null) {
        await this.#removeBlock(this.#path)
        this.#parts.server.reload()
        const error = (await this.#rulesInUse(signal))?.error
        if (error) return `PostgreSQL cannot load ${this.#path}: ${error}`
        await this.#forget()
      }
      this.#set(null)
      return null
    }).catch(errorText)
  }

  /** Lets the agent write its rules to `path` without opening the gate. */
  keeping<T>(path: string, text: string, write: (text: string) => Promise<T>): Promise<T> {
    return this.#inTurn(async () => {
      const rules = withoutGate(text)
      if (path !== this.#path) return write(rules)
      return write(Buffer.from(await this.#block(path, asBytes(rules)), BYTES).toString() + rules)
    })
  }

  get #note(): string {
    return join(this.#parts.config().postgresql.dataDir, NOTE)
  }

  async #close(path: string): Promise<void> {
    const { clock, config } = this.#parts
    const older = this.olderMembers()
    if (older.length > 0 && resolve(path).startsWith(resolve(config().postgresql.dataDir) + sep))
      return this.#unenforced(path, `the older agent of ${older.join(', ')} could copy the block and would keep it`)
    try {
      const text = withoutGate(await readFile(path, BYTES))
      const block = await this.#block(path, text)
      await replaceFile(this.#note, path, (await dataDirectoryModes(config().postgresql.dataDir)).file)
      await rewrite(path, block + text)
      this.#path = path
      if (this.#newClusterAt === null) this.#set(clock.now())
    } catch (error) {
      this.#unenforced(path, errorText(error))
      await this.#forget()
    }
  }

  /** No reason to have no primary. Health checks and routers still wait. */
  #unenforced(path: string, reason: string): void {
    const { clock, log } = this.#parts
    log.warning(`Clients can connect before the standbys have the WAL: the agent cannot use ${path}: ${reason}`)
    this.#set(clock.now())
  }

  async #block(path: string, text: string): Promise<string> {
    if (this.#newClusterAt !== null) return markedBlock(rejectOtherHosts(this.#newClusterAt))
    const { superuser, replication, rewind, database } = this.#parts.config().postgresql
    const roles = [superuser.username ?? userInfo().username, replication.username, rewind?.username]
    const own = [...new Set(roles.flatMap((role) => (role ? [asBytes(role)] : [])))]
    return gateBlock(await withIncluded(path, text, 0), { roles: own, database: asBytes(database) })
  }

  async #removeBlock(path: string): Promise<void> {
    const text = await readFile(path, BYTES).catch((error: unknown) => {
      if (errorCode(error) === 'ENOENT') return ''
      throw error
    })
    if (withoutGate(text) !== text) await rewrite(path, withoutGate(text))
  }

  async #forget(): Promise<void> {
    await rm(this.#note, { force: true })
    this.#path = null
  }

  async #rulesInUse(signal: AbortSignal): Promise<{ readonly path: string; readonly error: string | null } | null> {
    const row = (await this.#parts.sql.rows(RULES_IN_USE, [], signal))?.[0]
    return row ? { path: textColumn(row, 'path'), error: nullableText(row, 'error') } : null
  }

  #set(closedAt: Instant | null): void {
    if (closedAt === this.closedAt) return
    this.closedAt = closedAt
    for (const listener of this.#listeners) listener()
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const mine = this.#turn.then(work)
    this.#turn = mine.catch(() => undefined)
    return mine
  }
}

function asBytes(text: string): string {
  return Buffer.from(text).toString(BYTES)
}

async function rewrite(path: string, bytes: string): Promise<void> {
  await replaceFile(path, Buffer.from(bytes, BYTES), (await stat(path)).mode & 0o777)
}

/** The rules of a file, with those of the files that it includes (PostgreSQL 16 and later). */
async function withIncluded(path: string, text: string, depth: number): Promise<readonly string[]> {
  const rules: string[] = []
  for (const line of ruleLines(text)) {
    const [, directive, name = ''] = /^(include|include_if_exists|include_dir)\s+"?([^"]+)"?$/.exec(line) ?? []
    if (directive === undefined) rules.push(line)
    else if (depth < INCLUDE_DEPTH_MAX) {
      const target = resolve(dirname(path), Buffer.from(name, BYTES).toString())
      for (const file of directive === 'include_dir' ? await ruleFilesIn(target) : [target])
        rules.push(...(await withIncluded(file, await readFile(file, BYTES).catch(() => ''), depth + 1)))
    }
  }
  return rules
}

async function ruleFilesIn(directory: string): Promise<readonly string[]> {
  const names = (await readdir(directory)).filter((name) => /^[^.].*\.conf$/.test(name))
  return names.toSorted().map((name) => join(directory, name))
}
