/*
 * The agent's part in the default replication. Each member publishes whether a cluster that names no mode may be converted, and the leader converts
 * it once all agree. A standby that would slow commits under the default publishes the tag `nosync`, which every leader and every release obeys.
 */
import type { Member } from '../../cluster/keys/member.ts'
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { isNofailover, isNostream, isNosync, replicatefrom } from '../../cluster/keys/tags.ts'
import { type ClusterView, lockOwner } from '../../cluster/keys/view.ts'
import { CONVERSION_KEY, FAR_MS, setsParameter, votesByDefault } from '../../cluster/settings/default-replication.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { converted, namesNoMode, ownChoice, unusedDetails, withAdoptedMode } from '../../config/replication-choice.ts'
import type { Config } from '../../config/types.ts'
import { isLeader } from '../../ha/lease/lease.ts'
import { type Ha, journalAction, withDcsBudget } from '../../ha/world.ts'
import type { CommitSettings } from '../../ports/postgres-sql.ts'
import type { TaskOutcome } from '../../ports/scheduler.ts'

const DELAY = 'recovery_min_apply_delay'

export interface Parts {
  readonly ha: () => Pick<
    Ha,
    'name' | 'memory' | 'clock' | 'dcs' | 'sql' | 'postgres' | 'actions' | 'journal' | 'log' | 'wake'
  >
  readonly config: () => Pick<Config, 'local' | 'postgresql'>
  readonly roundTrips: () => Readonly<Record<string, number>>
}

export class DefaultReplication {
  readonly #parts: Parts
  /** As the server last gave them, so they also show what ALTER SYSTEM has set. */
  #commitSettings: CommitSettings | null = null
  #isFar = false
  /** The leader to which a short round trip was measured. A longer one later is congestion, which must not take the second copy away. */
  #nearLeader: string | null = null
  /** By member. It is remembered, because a member's key is gone while its agent restarts. */
  readonly #lastWithoutConsent = new Map<string, Instant>()
  #agreedSince: Instant | null = null
  /** The leader's last verdict, which stays while the standbys are down. Without one, the slot of an absent member holds the conversion back. */
  #wouldEndFailovers: boolean | null = null

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The value of `CONVERSION_KEY` in the member key: `ready`, the setting that forbids it, or `standbys`. It is absent in a cluster that has a mode. */
  get consent(): string | undefined {
    const { name, memory, postgres } = this.#parts.ha()
    if (!namesNoMode(memory.store.dynamicConfig)) return undefined
    if (this.#commitSettings?.standbyNames) return 'synchronous_standby_names'
    const isKnown = this.#commitSettings !== null || postgres.state !== 'running'
    const { view, owner, dynamicConfig } = memory.store
    const hasAbsentMember = view !== null && view.status.retainSlots.length > view.members.length
    const obstacle = owner === name && (this.#wouldEndFailovers ?? hasAbsentMember) ? 'standbys' : null
    return ownChoice(this.#parts.config().local, dynamicConfig) ?? obstacle ?? (isKnown ? 'ready' : undefined)
  }

  /** The tag is published before the conversion too, so that no commit waits for this standby even for a moment. */
  get tags(): JsonObject {
    const { name, memory } = this.#parts.ha()
    const { synchronousDefault, synchronousModeStrict, standbyCluster } = memory.settings
    const origin = this.consent === 'ready' ? 'converted' : synchronousDefault
    if (origin === null || memory.store.owner === name) return {}
    // In strict mode, a delay that all standbys share would leave none to confirm commits.
    if (synchronousDefault && synchronousModeStrict && setsParameter(memory.store.dynamicConfig['postgresql'], DELAY))
      return {}
    const isDelayed =
      setsParameter(this.#parts.config().postgresql.section, DELAY) ||
      (!standbyCluster && this.#commitSettings?.applyDelayMs !== undefined)
    // A user who has turned strict mode on since the conversion needs the far standbys.
    const isFar = origin === 'converted' && this.#isFar && !(synchronousDefault && synchronousModeStrict)
    return isDelayed || isFar ? { nosync: true } : {}
  }

  async run(signal: AbortSignal): Promise<TaskOutcome> {
    const ha = this.#parts.ha()
    const { view, dynamicConfig } = ha.memory.store
    if (view && isLeader(ha) && withAdoptedMode(dynamicConfig)) return this.#takeOverStandbyNames(view, signal)
    const awaitsConversion = namesNoMode(dynamicConfig)
    if (!awaitsConversion) this.#agreedSince = null
    if (!view || (!awaitsConversion && ha.memory.settings.synchronousDefault === null)) return {}
    const before = JSON.stringify([this.consent, this.tags])
    this.#updateIsFar(view)
    if (isLeader(ha)) this.#wouldEndFailovers = wouldEndFailovers(view, ha.name) ?? this.#wouldEndFailovers
    if (awaitsConversion || !isLeader(ha))
      this.#commitSettings = (await ha.sql.commitSettings?.(signal)) ?? this.#commitSettings
    if (JSON.stringify([this.consent, this.tags]) !== before) ha.wake()
    return awaitsConversion && this.#isConversionDue(view) ? this.#convert(view, signal) : {}
  }

  /** Until the round trip is measured, as after a start of the agent, a synchronous standby stays one and no other becomes one. */
  #updateIsFar(view: ClusterView): void {
    const [{ name }, leader] = [this.#parts.ha(), lockOwner(view)]
    if (leader === null) return
    const ms = leader === name ? 0 : this.#parts.roundTrips()[leader]
    if (ms !== undefined && ms <= FAR_MS) this.#nearLeader = leader
    this.#isFar = this.#nearLeader !== leader && (ms !== undefined || !isVoter(view.sync, name))
  }

  /** All members have to agree for `ttl`, because after a start or a wipe of the DCS some have not written their keys yet. */
  #isConversionDue({ members, failover }: ClusterView): boolean {
    const ha = this.#parts.ha()
    const [{ settings }, now] = [ha.memory, ha.clock.now()]
    for (const member of members)
      if (consents(member)) this.#lastWithoutConsent.delete(member.name)
      else this.#lastWithoutConsent.set(member.name, now)
    const keptMs = Math.max(settings.memberSlotsTtlMs, settings.ttlMs)
    for (const [name, at] of this.#lastWithoutConsent)
      if (elapsedMs(at, now) > keptMs) this.#lastWithoutConsent.delete(name)
    const isCalm = !settings.paused && !settings.clusterSwap && !ha.actions.running && !failover?.candidate
    const isAgreed = this.#lastWithoutConsent.size === 0 && this.consent === 'ready' && ha.postgres.state === 'running'
    this.#agreedSince = isLeader(ha) && isCalm && isAgreed ? (this.#agreedSince ?? now) : null
    return elapsedMs(this.#agreedSince ?? now, now) >= settings.ttlMs
  }

  /** An adopted server keeps waiting for its former standbys until a member can confirm commits. */
  async #takeOverStandbyNames({ config, members }: ClusterView, signal: AbortSignal): Promise<TaskOutcome> {
    const ha = this.#parts.ha()
    const hasStandby = members.some(({ data }) => data.raw['replication_state'] === 'streaming' && !isNosync(data.tags))
    const document = config?.valid && hasStandby && !ha.memory.settings.paused ? withAdoptedMode(config.document) : null
    if (!config || !document) return {}
    const written = await withDcsBudget({ ...ha, signal }, (budget) =>
      ha.dcs.writeConfig(document, config.version, budget),
    )
    if (written.kind !== 'done') {
      ha.log.warning(`Could not replace synchronous_standby_names by a strict synchronous_mode: ${written.reason}`)
      return { failed: true }
    }
    ha.log.info(
      'A member streams, so a strict synchronous_mode replaces the synchronous_standby_names of the adopted server',
    )
    ha.wake()
    return {}
  }

  /** One compare-and-set changes the mode and records that, so an interrupted conversion is complete or has changed nothing. */
  async #convert({ config }: ClusterView, signal: AbortSignal): Promise<TaskOutcome> {
    const ha = this.#parts.ha()
    if (!config?.valid || !namesNoMode(config.document)) return {}
    const { document, version } = config
    const written = await withDcsBudget({ ...ha, signal }, (budget) =>
      ha.dcs.writeConfig(converted(document), version, budget),
    )
    if (written.kind !== 'done') {
      ha.log.warning(`Could not turn on the default synchronous_mode: ${written.reason}`)
      return { failed: true }
    }
    const removed = Object.entries(unusedDetails(document)).map(([key, value]) => `${key}: ${JSON.stringify(value)}`)
    journalAction(ha, 'turn on quorum commit', { removed })
    ha.log.warning(
      `The cluster named no synchronous_mode, and now has the default, quorum: commits wait for a standby.${removed.length > 0 ? ` Removed ${removed.join(', ')}, which had no effect.` : ''} To replicate asynchronously: matriarchctl edit-config --set synchronous_mode=false`,
    )
    ha.wake()
    return {}
  }
}

/** Whether no standby could be synchronous, so that the default would allow no failover or switchover; `null`: none may be promoted anyway. */
function wouldEndFailovers({ members }: ClusterView, leader: string): boolean | null {
  const standbys = members.filter(({ name }) => name !== leader)
  const wouldVote = ({ name, data: { tags } }: Member): boolean =>
    votesByDefault({ tags }) &&
    !isNostream(tags) &&
    !standbys.some((one) => one.name !== name && one.name === replicatefrom(tags))
  return standbys.some(({ data }) => !isNofailover(data.tags)) ? !standbys.some(wouldVote) : null
}

/** Patroni and 5.6 publish no consent. */
function consents({ data }: Member): boolean {
  return data.raw[CONVERSION_KEY] === 'ready'
}
