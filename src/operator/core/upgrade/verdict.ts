/*
 * A changed `spec.postgresql.version` starts a major upgrade in place. The leader's agent runs pg_upgrade, while one replica (`kept`) keeps the old
 * data as the way back. The operator steers this by writing the upgrade record in the DCS, and this file decides what it writes next. The record's
 * phases go from `preparing` through `converting`, `starting` and `upgraded` to `finished`. An abort ends in `called off`, and a rollback goes
 * through `returning` to `returned`.
 */
import {
  canBeCalledOff,
  type InPlaceRecord,
  isInPlaceUpgradeOver,
  nextStep,
} from '../../../upgrade/core/in-place/record.ts'
import type { RolloutStep } from '../steps/rollout.ts'

/**
 * With this annotation a user agrees to an action of a major upgrade, as in `finish-7`. The number is the field `step` of the upgrade record, so an
 * annotation that stays in a manifest agrees to nothing in a later upgrade.
 */
export const UPGRADE_CONSENT_ANNOTATION = 'operator.matriarch/upgrade'

export interface UpgradeFacts {
  readonly namespace: string
  readonly name: string
  readonly wantedMajor: number
  readonly runningMajor: number
  /** The value of the annotation `UPGRADE_CONSENT_ANNOTATION`. */
  readonly consent: string
  /** The record of the last upgrade, or `null` if there was none. */
  readonly record: InPlaceRecord | null
  /** The system identifier in the DCS. */
  readonly system: string
  /** It is `null` if no primary runs. */
  readonly primary: string | null
  readonly instances: number
  /** These replicas stream and may lead. They are sorted by the ordinals of their pods. */
  readonly candidates: readonly string[]
  /** The replica that was left on the old version reports that it has the old data, so a rollback is possible. */
  readonly hasWayBack: boolean
  /** All members stream, and no other change is under way. */
  readonly isSettled: boolean
  /** One of `spec.maintenanceWindows` is open, or the manifest has none. */
  readonly isInWindow: boolean
  /** Why PostgreSQL's query planner has no statistics yet after the upgrade; `null`: it has them. */
  readonly statistics: string | null
  /** WAL-G makes the backups. It has one archive for each major version. */
  readonly hasWalG: boolean
  /** The user has chosen strict mode, and so has to agree that the agents suspend it from the upgrade until a standby streams. */
  readonly isStrict: boolean
  /** Why this cluster cannot be upgraded in place. */
  readonly obstacle: string | null
  /** Why the operator does not begin the upgrade without the user's consent. */
  readonly reservation: string | null
}

export type UpgradeVerdict =
  | { readonly kind: 'nothing' }
  /** The operator reconciles the cluster as usual, on the version that it has. */
  | { readonly kind: 'refused'; readonly reason: string }
  | { readonly kind: 'under way'; readonly reason: string; readonly nextRecord: InPlaceRecord | null }

const underWay = (reason: string, nextRecord: InPlaceRecord | null = null): UpgradeVerdict => ({
  kind: 'under way',
  reason,
  nextRecord,
})

/**
 * Decides what follows when `spec.postgresql.version` differs from the running version. The agents do the work; the operator begins and ends
 * it.
 */
export function judgeUpgrade(facts: UpgradeFacts): UpgradeVerdict {
  const { record, wantedMajor } = facts
  if (!record || isInPlaceUpgradeOver(record))
    return wantedMajor === facts.runningMajor ? { kind: 'nothing' } : begin(facts)
  if (record.phase === 'returning') return underWay(`${record.kept} takes over with PostgreSQL ${record.old.major}`)
  // From the phase `starting` on, the old version in the manifest asks for a rollback. Before that, any version but the new one aborts the upgrade
  // without a loss.
  if (!canBeCalledOff(record)) return wantedMajor === record.old.major ? goBack(facts, record) : finish(facts, record)
  if (wantedMajor === record.new.major)
    return underWay(`${record.leader} is ${record.phase} its data for PostgreSQL ${wantedMajor}`)
  const reason = `spec.postgresql.version was ${wantedMajor}`
  return underWay('the upgrade is being aborted', nextStep(record, { phase: 'called off', reason }))
}

/** Begins the upgrade, refuses it, or waits. A risk needs the user's consent, and a consent also overrides the maintenance windows. */
function begin(facts: UpgradeFacts): UpgradeVerdict {
  const { record, wantedMajor, runningMajor, primary, system, obstacle } = facts
  const refused = (why: string): UpgradeVerdict => ({
    kind: 'refused',
    reason: `spec.postgresql.version is ${wantedMajor}, and ${runningMajor} runs: ${why}`,
  })
  if (wantedMajor < runningMajor)
    return refused(`there is no way back. Set it to ${runningMajor}, or clone a Backup of that version`)
  if (obstacle !== null) return refused(obstacle)
  if (!facts.isSettled || primary === null || system === '') return { kind: 'nothing' }
  const kept = facts.candidates.at(-1) ?? null
  if (kept === null && facts.instances > 1)
    return underWay('the upgrade needs a replica that streams and may lead, as the way back')
  const reasonsToAsk = [
    earlierAttempt(facts),
    facts.reservation,
    facts.isStrict
      ? 'synchronous_mode_strict would be suspended: commits have only one copy until a replica is reinitialized'
      : null,
    kept === null ? 'no replica can keep the old data as the way back' : null,
  ].filter((reason) => reason !== null)
  if (reasonsToAsk.length > 0 && !hasConsent(facts, 'begin'))
    return refused(`${reasonsToAsk.join('; ')}. To upgrade now: ${command(facts, 'begin')}`)
  if (!facts.isInWindow && !hasConsent(facts, 'begin'))
    return underWay(
      `the upgrade begins in the next of spec.maintenanceWindows. To upgrade now: ${command(facts, 'begin')}`,
    )
  return underWay(`the upgrade to PostgreSQL ${wantedMajor} begins`, {
    step: (record?.step ?? 0) + 1,
    phase: 'preparing',
    old: { major: runningMajor, binDir: null, system },
    new: { major: wantedMajor, binDir: null, system: null },
    leader: primary,
    kept,
    ready: [],
    reason: null,
    // No `upgrade check` has run, so the leader makes the trial restore of the schema while it prepares.
    unchecked: true,
  })
}

/** Explains why an earlier attempt makes the user's consent necessary. Each attempt may stop the primary, so the operator repeats none by itself. */
function earlierAttempt({ record, wantedMajor, hasWalG }: UpgradeFacts): string | null {
  if (record?.new.major !== wantedMajor) return null
  if (record.phase !== 'returned') return `the upgrade was aborted (${record.reason})`
  const archive = `. First move or delete WAL-G's archive of ${wantedMajor}: it has the WAL of that attempt, and would take no new WAL`
  return `the cluster went back from that version${hasWalG ? archive : ''}`
}

/** Finishes the upgrade once the new version runs and has planner statistics. Giving up the way back, or the statistics, needs the user's consent. */
function finish(facts: UpgradeFacts, record: InPlaceRecord): UpgradeVerdict {
  const version = `PostgreSQL ${record.new.major}`
  if (record.phase === 'starting' || facts.primary === null) return underWay(`${version} starts`)
  if (facts.statistics !== null && !hasConsent(facts, 'finish'))
    return underWay(
      `${version} runs; ${facts.statistics}. To end the upgrade without them: ${command(facts, 'finish')}`,
    )
  if (record.kept === null || hasConsent(facts, 'finish'))
    return underWay('the upgrade is finished', nextStep(record, { phase: 'finished' }))
  return underWay(
    `${version} runs. ${record.kept} keeps the data of ${record.old.major} as the way back, and cannot take over. To finish: ${command(facts, 'finish')}`,
  )
}

/** A rollback needs the user's consent, because reverting a manifest in version control must not be enough to lose data. */
function goBack(facts: UpgradeFacts, record: InPlaceRecord): UpgradeVerdict {
  const { kept, old, leader } = record
  const stay = `To stay, set spec.postgresql.version to ${record.new.major}`
  if (!facts.hasWayBack)
    return underWay(`no running member says that it has the data of PostgreSQL ${old.major}. ${stay}`)
  if (!hasConsent(facts, 'back'))
    return underWay(
      `going back to PostgreSQL ${old.major} LOSES all that was written since the upgrade. ${stay}. To go back: ${command(facts, 'back')}`,
    )
  return underWay(
    `${kept} takes over with PostgreSQL ${old.major}`,
    nextStep(record, { phase: 'returning', leader: facts.primary ?? leader }),
  )
}

type Decision = 'begin' | 'finish' | 'back'

const consentValue = ({ record }: UpgradeFacts, decision: Decision): string => `${decision}-${record?.step ?? 0}`
const hasConsent = (facts: UpgradeFacts, decision: Decision): boolean => facts.consent === consentValue(facts, decision)

/** The `kubectl` command by which the user consents. */
function command(facts: UpgradeFacts, decision: Decision): string {
  return `kubectl annotate --overwrite -n ${facts.namespace} postgresql ${facts.name} ${UPGRADE_CONSENT_ANNOTATION}=${consentValue(facts, decision)}`
}

/**
 * During an upgrade no pod is replaced or removed. The cluster may still grow or stop, and the leader may leave a drained node once it is
 * upgraded.
 */
export function isStepSafeInUpgrade(step: RolloutStep, record: InPlaceRecord | null, pods: number): boolean {
  if (step.kind === 'scale') return step.to === 0 || step.to > pods
  return step.kind === 'switchover' && record?.phase === 'upgraded'
}
