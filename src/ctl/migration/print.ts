/*
 * The texts of `matriarchctl migrate`, which replaces Patroni with Matriarch member by member, or the other way round. diagnostics/migration.ts
 * chooses the next step.
 */
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { parseBool } from '../../cluster/text/values.ts'
import { memoryParameters } from '../../config/memory-parameters.ts'
import { secretFilesOf } from '../../config/secret-files.ts'
import {
  AGENT_TITLES,
  type Destination,
  differences,
  type MigratingMember,
  type NextStep,
  splitBrainProtectionText,
} from '../../diagnostics/migration.ts'
import { prettyTable } from '../../terminal/pretty.ts'
import type { Session } from '../session.ts'

/** Prints each member's agent, the differences between the members, and their protection against split-brain. */
export function membersText(cluster: string, members: readonly MigratingMember[]): string {
  const columns = ['Member', 'Role', 'State', 'Agent', 'PostgreSQL']
  const rows = members.map(({ name, isLeader, state, kind, version, postgres }) => [
    name,
    isLeader ? 'Leader' : 'Replica',
    state,
    kind === 'unknown' ? AGENT_TITLES[kind] : `${AGENT_TITLES[kind]} ${version}`,
    postgres ?? '',
  ])
  const differ = differences(members).map((line) => `They differ. ${line}\n`)
  return `${prettyTable(columns, rows, ` Cluster: ${cluster} `)}${differ.join('')}${splitBrainProtectionText(members)}\n`
}

/** How to end one agent and start the other on the member's host. */
export function exchangeCommands(to: Destination): readonly string[] {
  return to === 'matriarch'
    ? ['matriarch --validate-config FILE', 'systemctl stop patroni && systemctl start matriarch']
    : ['systemctl stop matriarch && systemctl start patroni']
}

export function hostText({ name, host }: MigratingMember): string {
  return host === null || host === name ? name : `${name} (${host})`
}

/** The cluster that migrates, or one group of a Citus formation. */
export interface MigratingGroup {
  readonly cluster: string
  readonly group: number | null
}

/** Formats the cluster and its group as command-line arguments. Without `--group`, a command would act on the group of the configuration file. */
export function placeText({ cluster, group }: MigratingGroup): string {
  return group === null ? cluster : `${cluster} --group ${group}`
}

/**
 * Describes the next step. `mend`: faults must be repaired first. `exchange`: one member's agent is replaced. `all at once`: all agents must change
 * together.
 */
export function stepText({ program }: Session, place: MigratingGroup, step: NextStep, to: Destination): string {
  const cluster = placeText(place)
  const other = to === 'matriarch' ? 'patroni' : 'matriarch'
  const planBack = `${program} migrate --to ${other} ${cluster}`
  switch (step.kind) {
    case 'done':
      return to === 'matriarch'
        ? `All members are run by Matriarch. On each host: systemctl disable patroni && systemctl enable matriarch\nBack: ${planBack}\n`
        : 'All members are run by Patroni.\n'
    case 'mend':
      return `Not now. First:\n${step.faults.map((fault) => `  - ${fault}\n`).join('')}`
    case 'all at once':
      return `Not member by member: Patroni cannot join this Raft group. All agents change in one pause; see "Back to Patroni's Raft" in docs/migration-from-patroni.md.\n`
    case 'resume':
      return `The cluster is paused, and every agent that the DCS knows answers. If none is missing above: ${program} resume --wait ${cluster}\n`
    case 'switchover':
      return `Next: ${program} switchover ${cluster} --leader ${step.from} --candidate ${step.to}\nOn Kubernetes the lock belongs to one pod, and PostgreSQL ends with it: the primary moves to a member that ${AGENT_TITLES[to]} runs already.\n`
    case 'exchange':
      return `${[
        `Next: ${AGENT_TITLES[to]} for ${step.member.name} (${step.because}).`,
        `  1. ${program} pause --wait ${cluster}`,
        `  2. on ${hostText(step.member)}, with the same configuration file and as the same user:`,
        ...exchangeCommands(to).map((command) => `       ${command}`),
        `  3. ${program} migrate ${cluster}: is it there, and run by ${AGENT_TITLES[to]}? If not, start ${other} again.`,
        `  4. ${program} resume --wait ${cluster}`,
        `With --step this program does 1, 3 and 4, and waits while you do 2.`,
        `Back, at any time: ${planBack}`,
      ].join('\n')}\n`
  }
}

/** Sections of the dynamic configuration that Patroni ignores, and what the user has to do about it. */
const LOSSES = {
  backup:
    'Patroni makes NO BACKUPS: they end when it runs the primary. Set up a job of your own first (docs/backups.md).',
  routing:
    'Patroni ignores the section routing. Clients wait for a switchover only with before_stop (docs/routing.md).',
}

/** What stops working on the way back to Patroni, a line each. `config` is the dynamic configuration, and `local` the member's file. */
export function lossesText(config: JsonObject, local: JsonObject): string {
  const losses = Object.entries(LOSSES).flatMap(([section, text]) => (config[section] == null ? [] : [text]))
  return [...losses, ...memoryLoss(config), ...secretsLoss(local)].map((text) => `Warning: ${text}\n`).join('')
}

function secretsLoss(local: JsonObject): readonly string[] {
  const keys = [...secretFilesOf(local).keys()].join(', ')
  if (keys === '') return []
  return [`Patroni ignores ${keys}. First put the secrets themselves into each member's file (docs/security.md).`]
}

/** Warns that Patroni ignores `size_memory`. The computed settings differ by host, so the warning gives a query to run on each server. */
function memoryLoss({ postgresql }: JsonObject): readonly string[] {
  if (!isObject(postgresql) || !parseBool(postgresql['size_memory'])) return []
  const set = isObject(postgresql['parameters']) ? postgresql['parameters'] : {}
  // Only the names of the sized parameters are needed, so any memory size will do. Those that the user has set keep their values under Patroni.
  const names = Object.keys(memoryParameters(0)).filter((name) => set[name] == null)
  if (names.length === 0) return []
  const query = names.map((name) => `SHOW ${name};`).join(' ')
  return [
    `Patroni ignores postgresql.size_memory, so the memory settings return to their defaults. First copy each member's values into postgresql.parameters of its file: ${query}`,
  ]
}
