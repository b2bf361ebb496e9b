import { slotName } from '../../../src/cluster/connections/slot-name.ts'
import { memberNamed } from '../../../src/cluster/keys/view.ts'
import { ServerStatus } from '../../../src/cluster/reports/server-status.ts'
import type { ClusterSettings } from '../../../src/cluster/settings/settings.ts'
import type { CallbackName, Callbacks, LocalServer, PostgresPorts } from '../../../src/ports/postgres.ts'
import type { ServerConfiguration } from '../../../src/ports/postgres-settings.ts'
import {
  mustRestartToFollow,
  recoveryDifferenceOf,
  recoverySettingsFromLines,
  withInheritedFile,
} from '../../../src/postgres/core/recovery-difference.ts'
import { wantedSlots } from '../../../src/postgres/core/wanted-slots.ts'
import { SimCommitRelease } from './commit-release.ts'
import { type Local, pause, upstreamHost, usesSlot } from './context.ts'
import { simBootstrap, simCopies } from './copies.ts'
import { SimDataDirectory } from './data-directory.ts'
import { SimLifecycle } from './lifecycle.ts'
import { ManagedNames } from './managed-names.ts'
import { simProbes } from './probes.ts'
import { simRecovery } from './recovery.ts'
import { SimSql } from './sql.ts'

/** The ports of PostgreSQL over a virtual server. */
export interface SimPostgres extends PostgresPorts {
  /** Adopts a running server, as the agent does before its first cycle. */
  adopt(signal: AbortSignal): Promise<void>
  /** Applies the settings, as the agent does after a cycle. */
  applySettings(): void
  /** Reloads the configuration, as the agent does on SIGHUP. */
  reload(): void
  close(): void
}

export function simPostgres(local: Local, settingsInForce: () => ClusterSettings): SimPostgres {
  const postgres = new SimLocalServer(local)
  const callbacks = new SimCallbacks()
  const sql = new SimSql(local, postgres)
  const dataDirectory = new SimDataDirectory(local, postgres)
  const names = new ManagedNames(local.server, sql, settingsInForce)
  const release = new SimCommitRelease(local, { postgres, sql, names })
  sql.onObserved = (seen) => release.notice(seen)
  const lifecycle = new SimLifecycle(local, { postgres, sql, callbacks, names, settings: settingsInForce })
  return {
    postgres,
    lifecycle,
    sql,
    probes: simProbes(local),
    callbacks,
    dataDirectory,
    bootstrap: simBootstrap(local, postgres, lifecycle),
    copies: simCopies(local, postgres, dataDirectory),
    recovery: simRecovery(local, postgres, dataDirectory),
    slots: {
      async sync(view, settings) {
        const { host: name } = local.server
        const tags = memberNamed(view, name)?.data.tags ?? {}
        const { slots } = wantedSlots({ view, settings, name, tags, role: postgres.role, version: sql.serverVersion })
        // The slot of an absent member is kept for `member_slots_ttl`, which is longer than a fault lasts here.
        const isAbsent = (slot: string): boolean => !view.members.some((member) => slotName(member.name) === slot)
        const kept = settings.memberSlotsTtlMs > 0 ? [...(local.server.standbySlots ?? [])].filter(isAbsent) : []
        local.server.standbySlots = settings.useSlots ? new Set([...slots.keys(), ...kept]) : null
        return []
      },
      copyLogical: async () => true,
      scheduleReload: () => {},
      states: null,
      recordsToPublish: (known) => known,
    },
    configuration: simConfiguration(local, postgres, names, release),
    adopt: (signal) => lifecycle.adopt(signal),
    applySettings() {
      if (postgres.state === 'running') names.reconcile(postgres.role)
    },
    reload: () => names.write(postgres.role, 'change'),
    close: () => postgres.close(),
  }
}

/** What the agent remembers of its server, and whether it lives. */
export class SimLocalServer extends ServerStatus implements LocalServer {
  readonly #local: Local
  readonly #listeners = new Set<() => void>()
  readonly #unsubscribe: () => void

  constructor(local: Local) {
    super(() => local.clock.now())
    this.#local = local
    let lives = this.isAlive()
    this.#unsubscribe = local.server.onChange(() => {
      const alive = this.isAlive()
      if (lives && !alive) local.process.deliver(() => this.#ended())
      lives = alive
    })
  }

  isAlive(): boolean {
    return this.#local.server.postmaster !== null
  }

  onEnded(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  close(): void {
    this.#unsubscribe()
    this.#listeners.clear()
  }

  #ended(): void {
    for (const listener of this.#listeners) listener()
  }
}

export class SimCallbacks implements Callbacks {
  attempted = false

  fire(name: CallbackName): void {
    if (name !== 'on_reload') this.attempted = true
  }
}

/** From PostgreSQL 13 on, a reload changes the upstream and the slot. */
const VERSION = 170000

function simConfiguration(
  local: Local,
  postgres: LocalServer,
  names: ManagedNames,
  release: SimCommitRelease,
): ServerConfiguration {
  const { server } = local
  return {
    pendingRestart: {},
    async recoveryDifference(upstream) {
      const { postmaster, files } = server
      const isStartingStandby = postmaster?.phase === 'starting' && postmaster.inRecovery
      if (!files || (postmaster?.phase !== 'ready' && !isStartingStandby)) return 'none'
      if (names.isPromotedByHand()) return 'none'
      const host = upstreamHost(upstream)
      if (mustRestartToFollow({ hasStandbySignal: files.standbySignal, isUnprepared: false }, host !== null))
        return 'restart'
      const lines = (from: string | null, hasSlot: boolean) =>
        new Map(Object.entries({ primary_conninfo: from ?? '', primary_slot_name: hasSlot ? server.member : '' }))
      const wanted = Array.from(lines(host, usesSlot(upstream)), ([name, value]) => ({ name, value }))
      const present = recoverySettingsFromLines(lines(files.upstream, files.usesSlot), VERSION)
      return withInheritedFile(recoveryDifferenceOf(wanted, present, VERSION), names.isInherited)
    },
    isInManualRecovery: async () => names.isInManualRecovery(),
    syncOverride: null,
    forgetSyncOverride() {},
    expectStandbys(areExpected) {
      names.hasOtherStandbys = areExpected
    },
    async setSynchronousStandbyNames(text, signal) {
      if (text !== null) release.stop()
      await pause(local, 1, signal)
      names.chosen = text
      names.write(postgres.role, server.postmaster?.inRecovery ? 'takeover' : 'change')
      await pause(local, 3, signal)
    },
  }
}
