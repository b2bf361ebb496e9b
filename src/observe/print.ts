import { isShortTimeout } from '../cluster/keys/peer-lease.ts'
import { namesText, spanText } from '../cluster/text/quantities.ts'
import type { Cause } from './record.ts'
import type { Report } from './report.ts'

/* Prints the report of `matriarch observe`, which tells a DBA who runs Patroni what a migration to Matriarch would gain and risk. */

const DAY_SECONDS = 86_400

const CAUSE_WORDS: Readonly<Record<Cause, string>> = {
  requested: 'a switchover or failover was requested',
  server_ended: 'PostgreSQL ended',
  other: 'its host and its PostgreSQL were up; Patroni may have stopped or lost the DCS',
  silent: 'its host fell silent',
  unobserved: 'the cause was not observed',
}

const span = (seconds: number): string => spanText(seconds * 1000)
const moment = (iso: string): string => `${iso.slice(0, 10)} ${iso.slice(11, 19)} UTC`
const section = (title: string, lines: readonly string[]): string[] => ['', title, ...lines.map((line) => `  ${line}`)]

export function reportText(report: Report): string {
  const changes = report.leader_changes.flatMap((change) => changeLines(change, report))
  return `${[
    `${report.scope}: report of the observer on ${report.reported_by}, ${moment(report.at)}`,
    ...section('OBSERVED', observerLines(report)),
    ...section('HEARTBEAT SILENCES', silenceLines(report)),
    ...section('CHANGES OF LEADER', changes.length > 0 ? changes : ['None was observed.']),
    ...section('MIGRATION', migrationLines(report)),
  ].join('\n')}\n`
}

function observerLines({ observers, missing_observers: missing }: Report): readonly string[] {
  return [
    ...observers.flatMap((one) => [
      `${one.member}: for ${span(one.running_seconds)}, ${span(one.leader_seconds)} of it as leader. Gaps: ${span(one.heartbeat_gap_seconds)} without heartbeats, ${span(one.dcs_gap_seconds)} without the DCS.`,
      ...one.problems.map((text) => `  ! ${text}`),
    ]),
    ...missing.map(({ member, reason }) => `${member}: MISSING, its measurements are not included (${reason})`),
  ]
}

/** A silence is a gap between the heartbeats that the observers exchange. The longest ones show how short `fast_failover_timeout` could be. */
function silenceLines({ heartbeat_silences: silences, fast_failover: { obstacles } }: Report): readonly string[] {
  const { longest, observed_seconds: observed, smallest_safe_timeout: safe } = silences
  return [
    ...longest.map((one) => `${one.seconds.toFixed(2)} s until ${moment(one.ended_at)}, seen by ${one.seen_by}`),
    longest.length === 0
      ? 'Smallest safe fast_failover_timeout: unknown. No heartbeats were received: the leader and a replica need an observer.'
      : `Smallest safe fast_failover_timeout: ${safe === null ? 'none' : `${safe} s`}, judged by ${span(observed)} of heartbeats.`,
    ...(safe !== null && isShortTimeout(safe * 1000) ? ['A timeout below 1 s needs a synchronous mode.'] : []),
    ...(longest.length > 0 && observed < DAY_SECONDS
      ? ['That is less than a day: backups and nightly jobs may cause longer silences.']
      : []),
    ...obstacles.map((text) => `Fast failover would not be active: ${text}.`),
  ]
}

/** One change of leader under Patroni, and how much sooner Matriarch would have detected its cause. */
function changeLines(change: Report['leader_changes'][number], { fast_failover }: Report): readonly string[] {
  const { cause, detected_sooner_seconds: sooner } = change
  const how = cause === 'silent' ? `With fast_failover and a timeout of ${fast_failover.assumed_timeout} s, ` : ''
  return [
    `${moment(change.at)}, ${change.from} to ${change.to}: ${CAUSE_WORDS[cause]} (seen by ${namesText(change.seen_by)}).`,
    sooner ? `  ${how}Matriarch would have detected it at least ${sooner} s sooner.` : '  No gain is claimed.',
  ]
}

function migrationLines({
  migration: { blockers, differences, risks, changes },
  observers,
}: Report): readonly string[] {
  return [
    ...(blockers.length === 0 ? ['No blocker was found in the DCS or the answers of the members.'] : []),
    ...blockers.map((text) => `Blocker: ${text}`),
    ...risks.flatMap(({ members, text, remedy }) => [`Risk on ${members.join(', ')}: ${text}.`, `  ${remedy}`]),
    ...differences.map((text) => `The members differ. ${text}`),
    'With this configuration:',
    ...changes.map(
      ({ text, members }) => `- ${members.length < observers.length ? `${members.join(', ')}: ` : ''}${text}`,
    ),
    'Differences that no setting controls: docs/migration-from-patroni.md',
  ]
}
