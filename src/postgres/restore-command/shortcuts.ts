/*
 * Each call of `restore_command` costs several requests to the repository, and PostgreSQL waits for it. This file finds the two cases in which a
 * standby loses nothing by skipping the archive: a promotion for which the archive has nothing (absent-files.ts), and a standby that can stream
 * (stream-first.ts). Both last only seconds, so an agent that dies rarely leaves its server without the archive.
 *
 * They apply only to the command of `backups --setup` or the image, and not with a `restore_command_timeout` of 0. A user's own command may be the
 * faster source, or may be meant to spare the leader.
 */
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import { historyFileName, type Timeline } from '../../cluster/wal/timeline.ts'
import { historyFiles, walFolder } from '../../pg-tools/history-files.ts'
import { isManagedCommand, provesAbsence } from '../../pg-tools/managed-command.ts'
import type { ArchiveFacts, ArchiveNeed } from '../../ports/archive-watch.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import type { Context } from '../context.ts'
import { exists } from '../files.ts'
import { valueOf } from '../parameters.ts'
import { identityText, type ProcessIdentity, processStat } from '../processes/process-table.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import { AbsentFiles, FRESH_MS } from './absent-files.ts'
import { type FetchParts, fetchFromArchive } from './fetch.ts'
import { afterTry, knowsHistory, NO_SOURCE, nextStreamFirst } from './stream-first.ts'

export interface ShortcutParts extends FetchParts, Pick<Context, 'settings'> {
  readonly server: Pick<WatchedServer, 'role' | 'watchSignal'>
  readonly files: Pick<ConfigurationFiles, 'inForce'>
}

/** The standby at the time of a check. The functions cost a query or a file access. */
interface Standby {
  readonly startup: ProcessIdentity
  readonly isCalling: boolean
  readonly hasBegunReplay: () => boolean
  readonly need: () => Promise<ArchiveNeed>
  readonly isStreaming: () => Promise<boolean>
}

/** `cannot stream`: a skip ends here, because streaming has failed. */
type Shortcut = 'skip' | 'none' | 'cannot stream'

export class Shortcuts {
  readonly #parts: ShortcutParts
  readonly #absent: AbsentFiles
  /** The files that the coming promotion would ask for. */
  #promotion: { readonly names: readonly string[]; readonly since: Instant } | null = null
  #streamFirst = NO_SOURCE
  #judgedAt: Instant = LONG_AGO

  /** @param wake asks for a check now */
  constructor(parts: ShortcutParts, wake: () => void) {
    this.#parts = parts
    this.#absent = new AbsentFiles(parts.clock, (name) => this.#isAbsent(name), wake)
  }

  get #command(): string | null {
    const command = valueOf(this.#parts.files.inForce.recoveryConf, 'restore_command') ?? ''
    return isManagedCommand(command) && this.#parts.settings().restoreCommandTimeoutMs > 0 ? command : null
  }

  async #isAbsent(name: string): Promise<boolean> {
    const command = this.#command
    if (command === null) return false
    const request = { command, name, caller: 'promotion' }
    const fetched = await fetchFromArchive(this.#parts, request, exists, this.#parts.server.watchSignal)
    return fetched.kind === 'absent' && provesAbsence(command, fetched.code, fetched.output)
  }

  expectSwitchover(timeline: Timeline): void {
    if (this.#parts.server.role === 'replica') this.#absent.ask([historyFileName(timeline)])
  }

  expectPromotion(timeline: Timeline, lastSegment: string | null): void {
    const names = [historyFileName(timeline), ...(lastSegment === null ? [] : [lastSegment])]
    this.#promotion = { names, since: this.#parts.clock.now() }
    this.#absent.ask(names)
  }

  async judge(facts: ArchiveFacts, standby: Standby): Promise<Shortcut> {
    const forStreaming = await this.#judgeStreaming(facts, standby)
    return (await this.#isUselessToPromotion(standby)) ? 'skip' : forStreaming
  }

  async #isUselessToPromotion({ need }: Standby): Promise<boolean> {
    const { server, clock } = this.#parts
    if (this.#promotion === null) return false
    const { names, since } = this.#promotion
    // The answers are renewed during a long replay. A promotion that was not requested in time does not count as expected any more.
    if (server.role === 'promoted') this.#absent.ask(names)
    else if (elapsedMs(since, clock.now()) >= FRESH_MS) this.#promotion = null
    return this.#promotion !== null && this.#absent.areAbsent(names) && (await need()) === 'nothing'
  }

  async #judgeStreaming(facts: ArchiveFacts, standby: Standby): Promise<Shortcut> {
    const [before, at] = [this.#streamFirst, this.#judgedAt]
    this.#judgedAt = this.#parts.clock.now()
    const next = nextStreamFirst(before, {
      elapsedMs: elapsedMs(at, this.#judgedAt),
      source: await this.#source(facts, standby),
      isCalling: standby.isCalling,
      isIdle: before.phase === 'trying' && !/[RD]/.test(processStat(standby.startup.pid)?.state ?? ''),
    })
    this.#streamFirst = next === 'ask' ? afterTry(before, await standby.isStreaming()) : next
    if (this.#streamFirst.phase === 'trying') return 'skip'
    return next === 'ask' && this.#streamFirst.phase === 'archive' ? 'cannot stream' : 'none'
  }

  /** Identifies what this startup process could stream from, or returns `null` if it has to try the archive first. */
  async #source(facts: ArchiveFacts, { startup, need, isCalling, hasBegunReplay }: Standby): Promise<string | null> {
    const cluster = facts.timelines()
    if (this.#command === null || typeof cluster === 'string' || facts.need() !== 'beside a leader') return null
    const source = `${identityText(startup)} ${facts.leader()} ${cluster.current}`
    // A standby that streams costs no file access.
    if (source === this.#streamFirst.source && !isCalling) return source
    const newest = (await historyFiles(walFolder(this.#parts.config().postgresql.dataDir))).at(-1)
    const isSafe =
      knowsHistory(Number.parseInt(newest ?? '1', 16), cluster.current, hasBegunReplay()) &&
      (await need()) === 'beside a leader'
    return isSafe ? source : null
  }
}
