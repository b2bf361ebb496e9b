// Builds the files of the support bundle of `matriarchctl report`. The redaction first learns the secrets from the configuration, and then masks them
// in every text. `gaps` lists what the bundle lacks, for its reader.

import type { ClusterView } from '../../cluster/keys/view.ts'
import { StatusDocument } from '../../cluster/reports/member-status.ts'
import { isObject, type Json, type JsonObject, parseJson, sectionOf } from '../../cluster/text/json.ts'
import { printServerVersion } from '../../cluster/text/quantities.ts'
import * as s from '../../cluster/text/schema.ts'
import { KEYS } from '../../config/keys/all.ts'
import { type Bundle, pathPart } from '../../report/bundle.ts'
import { Redaction } from '../../report/redaction.ts'
import type { CtlSettings } from '../session.ts'
import type { Collected } from './collect.ts'

type File = Bundle['files'][number]

const UNKNOWN_SECRETS =
  'the dynamic configuration, and all that the agents have said: without that configuration its secrets cannot be removed from their texts'

/** Turns what was collected into the files of a bundle. Every text passes the redaction. */
export function redactedFiles(
  collected: Collected,
  { cluster, author, config }: { readonly cluster: string; readonly author: string; readonly config: CtlSettings },
): Pick<Bundle, 'files' | 'gaps'> {
  const { view, dynamic, statuses } = collected
  const redaction = new HostRedaction()
  redaction.keepReadable([cluster, ...statuses.keys(), ...(view?.members ?? []).map(({ name }) => name)])
  const tags = [...(view?.members ?? []).map(({ data }) => data.raw), ...statuses.values()].map((one) =>
    sectionOf(one, 'tags'),
  )
  for (const document of [config.partial?.readable ?? config.document, dynamic ?? {}, ...tags])
    redaction.collectSecrets(document)
  const isLocalCluster = config.scope === cluster
  // Without the dynamic configuration its secrets are unknown and cannot be redacted, so the agents' texts, which may quote them, are left out.
  const mayQuoteAgents = dynamic !== null || (!collected.hasHeardAgent && view === null)
  const files: readonly File[] = [
    ['versions.txt', redaction.text([author, ...[...statuses].map(versionsOf).sort(), ''].join('\n'))],
    ...(isLocalCluster ? [['settings/local.json', printed(redaction.configuration(config.written))] as const] : []),
    ...(dynamic ? [['settings/dynamic.json', printed(redaction.configuration(dynamic))] as const] : []),
    ...(mayQuoteAgents ? agentFiles(collected, redaction) : []),
  ]
  const gaps = [
    ...collected.gaps,
    ...(config.partial?.unread ?? []).map(
      ({ path }) => `the check that no text quotes ${path.join('.')}, because its file cannot be read`,
    ),
    ...(dynamic ? [] : [mayQuoteAgents ? 'the dynamic configuration' : UNKNOWN_SECRETS]),
    `the configuration files of ${isLocalCluster && config.member ? `members other than ${config.member.name}` : 'the members'}, and the logs of the agents and of PostgreSQL`,
  ]
  return { files, gaps: gaps.map((gap) => redaction.text(gap)) }
}

/** The files that may quote the agents: the output of matriarchctl's diagnoses, the DCS keys, and each member's status and journal. */
function agentFiles({ view, diagnoses, statuses, journals }: Collected, redaction: HostRedaction): readonly File[] {
  const ofMember = (name: string, file: string, document: JsonObject): File => [
    `members/${pathPart(name)}/${file}`,
    printed(redaction.object(document)),
  ]
  // Each string of a JSON document is redacted separately. Redaction masks the rest of a line after a password, which would break the JSON.
  const output = (text: string): string => {
    const document = parseJson(text)
    return isObject(document) ? printed(mapStrings(document, (one) => redaction.text(one))) : redaction.text(text)
  }
  return [
    ...[...diagnoses].map(([name, text]): File => [`matriarchctl/${name}`, output(text)]),
    ...(view ? [['dcs.json', printed(redaction.object(dcsKeysDocument(view)))] as const] : []),
    ...[...statuses].map(([name, status]) => ofMember(name, 'status.json', status)),
    ...journals.map(({ member, records }) => ofMember(member, 'journal.json', asDocument({ records }))),
  ]
}

function dcsKeysDocument({ initialize, leader, status, sync, failover, members }: ClusterView): JsonObject {
  const raw = Object.fromEntries(members.map(({ name, data }) => [name, data.raw]))
  return asDocument({ initialize, leader: leader?.name ?? null, status, sync, failover, members: raw })
}

function versionsOf([name, status]: readonly [string, JsonObject]): string {
  const { patroni, server_version: server = 0 } = s.readFields(StatusDocument, status)
  return `${name}: agent ${patroni.version || 'unknown'}, PostgreSQL ${server > 0 ? printServerVersion(server) : 'unknown'}`
}

function mapStrings(value: Json, change: (text: string) => string): Json {
  if (Array.isArray(value)) return (value as readonly Json[]).map((one) => mapStrings(one, change))
  if (isObject(value))
    return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, mapStrings(one, change)]))
  return typeof value === 'string' ? change(value) : value
}

const asDocument = (value: object): JsonObject => JSON.parse(JSON.stringify(value)) as JsonObject
const printed = (value: Json): string => `${JSON.stringify(value, null, 2)}\n`

const KNOWN_NAMES = new Set(KEYS.flatMap(({ path }) => path.split('.')))
/**
 * Sections whose keys are named by PostgreSQL or by the user. An unknown key is normal there, so its value is hidden only if the general rules find
 * a secret.
 */
const FREE_FORM_SECTION = /^(parameters(_\w+)?|recovery_conf|loggers)$/
/** Keys that hold the options of programs, or HTTP headers. Their values are always hidden. */
const ALWAYS_HIDDEN = /^(basebackup|initdb|https?_extra_headers)$/

/**
 * Redacts the support bundle of `matriarchctl`. It removes secrets from a member's configuration and from the dynamic one, and then from all texts
 * that the agents have reported.
 */
class HostRedaction extends Redaction {
  /** A configuration document is being read, for which `entry` applies stricter rules. */
  #isConfiguration = false

  /** Exempts these names from redaction, even if they also occur in a command that is hidden as a secret. The report shows them elsewhere anyway. */
  keepReadable(names: readonly string[]): void {
    for (const name of names) this.known.addPublicName(name)
  }

  override collectSecrets(configuration: JsonObject): void {
    this.#isConfiguration = true
    super.collectSecrets(configuration)
    this.#isConfiguration = false
  }

  configuration(document: JsonObject): Json {
    this.#isConfiguration = true
    const redacted = this.object(document)
    this.#isConfiguration = false
    return redacted
  }

  /**
   * Redacts the entry `name` of the mapping `map`, which is stored under `key`. A replica method or a bootstrap method passes every key of its
   * section to a program, so a text at an unknown key is hidden.
   */
  protected override entry(key: string, map: JsonObject, name: string, value: Json): Json {
    if (!this.#isConfiguration || FREE_FORM_SECTION.test(key)) return super.entry(key, map, name, value)
    const isKnown = KNOWN_NAMES.has(name) && !('command' in map && key !== 'backup')
    const isText = typeof value === 'string' || (Array.isArray(value) && value.some((one) => typeof one === 'string'))
    const isOptions = ALWAYS_HIDDEN.test(name) || (key === 'postgresql' && name === 'rewind')
    return isOptions || (isText && !isKnown) ? this.hide(name, value, true) : super.entry(key, map, name, value)
  }
}
