/**
 * Makes the configuration in force from a member's local configuration and the cluster's dynamic one. A bad dynamic value reaches all members at
 * once, so it is only reported. A fatal fault in the local configuration makes the result `broken`. A `Finding` names a faulty key, and becomes a
 * `Problem` when its file and line are added.
 */

import { TRUTHY_TAGS, tagConflicts } from '../cluster/keys/tags.ts'
import { MINIMUM_TIMING, type Timing } from '../cluster/settings/settings.ts'
import { isObject, type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { isTruthy, textForm } from '../cluster/text/values.ts'
import { bootstrapDcs } from './document-path.ts'
import { type DynamicConfiguration, readDynamic } from './dynamic.ts'
import { parametersMapping } from './enforced-parameters.ts'
import { type LocalConfiguration, locate, type Source } from './local.ts'
import { mergedDocument, validCitus } from './merged-document.ts'
import { type Finding, Section } from './sections/section.ts'
import { bootstrapConfig } from './sections/section-bootstrap.ts'
import { divergedWalConfig, journalConfig } from './sections/section-directories.ts'
import { fenceConfig, watchdogConfig } from './sections/section-fencing.ts'
import { logConfig } from './sections/section-log.ts'
import { type Place, postgresqlConfig } from './sections/section-postgresql.ts'
import { ctlConfig, restapiConfig } from './sections/section-restapi.ts'
import { noStoreMessage, storeConfig, storePrefix } from './sections/section-store.ts'
import { virtualIpConfig } from './sections/section-virtual-ip.ts'
import type { Config, Problem } from './types.ts'
import { likelyMistakes } from './validation/likely-mistakes.ts'
import { checkSecurity } from './validation/security.ts'
import { unknownKeys } from './validation/unknown-keys.ts'

export interface EffectiveRequest {
  readonly local: LocalConfiguration
  /** The document from the DCS, or else the cached one, or else `bootstrap.dcs`, or else `{}`. */
  readonly dynamic: JsonObject
  /** The configuration in force; `null` at start. */
  readonly previous: Config | null
  /** The last good dynamic document, for when no configuration is in force yet. */
  readonly lastGood?: JsonObject
  readonly place: Place
  /** The smallest `ttl`, `loop_wait` and `retry_timeout` that may be configured. The default is `MINIMUM_TIMING`. */
  readonly minimumTiming?: Timing
}

export type EffectiveOutcome =
  | {
      readonly kind: 'ok'
      readonly config: Config
      /** The findings that `previous` did not have. The severity `error` means that a configured value is not applied. */
      readonly warnings: readonly Problem[]
    }
  /** The local configuration is unusable. At startup the agent lists all problems and exits with 1, and on a reload it keeps the old one. */
  | { readonly kind: 'broken'; readonly problems: readonly Problem[]; readonly exitCode: 1 }

/** Merges all configuration, and parses it into typed sections (spec configuration.md 2.3). It has no side effects. */
export function effectiveConfig(request: EffectiveRequest): EffectiveOutcome {
  const { local, dynamic, previous, place, minimumTiming = MINIMUM_TIMING } = request
  const shapeError = fatalShapeError(local.document)
  if (shapeError) return { kind: 'broken', problems: [withLocation(shapeError, local)], exitCode: 1 }
  const dynamicInForce = readDynamic(dynamic, minimumTiming, previous?.dynamic ?? request.lastGood)
  const { config, findings } = parseSections(local.document, dynamicInForce, place)
  const fatal = findings.filter((one) => one.severity === 'fatal')
  if (fatal.length > 0) return { kind: 'broken', problems: fatal.map((one) => withLocation(one, local)), exitCode: 1 }
  const fromDynamic = dynamicProblems(dynamicInForce.findings, dynamic, local)
  // A finding with a key but without a file is in no local source, and so comes from the dynamic document. It is left out here, because `fromDynamic`
  // already has it.
  const fromSections = findings
    .map((one) => withLocation(one, local))
    .filter((one) => one.key === '' || one.file !== null)
  const problems = [...fromDynamic, ...fromSections]
  const isKnown = (one: Problem): boolean =>
    previous?.findings.some((old) => old.key === one.key && old.message === one.message) ?? false
  return {
    kind: 'ok',
    config: { ...config, findings: problems, unusable: fromDynamic.filter((one) => one.severity === 'error') },
    // The warnings about the local files are given again only if those have been read anew.
    warnings: [
      ...(previous?.local === local.document ? [] : localWarnings(local)),
      ...problems.filter((one) => !isKnown(one)),
    ],
  }
}

/** Adds the origin to the findings of the dynamic document, which is either the DCS or `bootstrap.dcs` in the file. */
function dynamicProblems(findings: readonly Finding[], dynamic: JsonObject, local: LocalConfiguration): Problem[] {
  if (dynamic === bootstrapDcs(local.document)) return findings.map((one) => withLocation(belowBootstrap(one), local))
  const file = 'dynamic configuration'
  return findings.map((one) => ({ ...withLocation(one, local), file: one.path.length === 0 ? null : file, line: null }))
}

/** Returns the findings in `bootstrap.dcs`, with which a new cluster would begin. */
export function bootstrapWarnings(local: LocalConfiguration): Problem[] {
  const document = bootstrapDcs(local.document)
  return document ? readDynamic(document).findings.map((one) => withLocation(belowBootstrap(one), local)) : []
}

function belowBootstrap(finding: Finding): Finding {
  return { ...finding, path: ['bootstrap', 'dcs', ...finding.path] }
}

/**
 * Returns the warnings about the local configuration itself: unreadable variables, unknown keys, keys that work only in the DCS, repeated
 * keys, placeholders and contradicting tags.
 */
export function localWarnings(local: LocalConfiguration): Problem[] {
  return [
    ...local.environment.warnings.map(withoutLocation),
    ...(local.secrets?.findings ?? []).map((finding) => withLocation(finding, local)),
    ...unknownKeys(local.document).map((finding) => withLocation(finding, local)),
    ...local.sources
      .flatMap(({ ambiguous = [] }) => ambiguous)
      .map((path) => withLocation(needsQuotesWarning(path), local)),
    ...local.sources.flatMap(repeatedKeys),
    ...likelyMistakes(local.document).map((finding) => withLocation(finding, local)),
    ...tagConflicts(sectionOf(local.document, 'tags')).map(withoutLocation),
  ]
}

/** Warns of keys that appear twice. Pasting at the end of a file often repeats a section, and then the whole first section is lost. */
function repeatedKeys({ origin, repeated = [] }: Source): Problem[] {
  const file = origin.kind === 'file' ? origin.path : null
  const because =
    'appears twice in the same mapping, only the last one counts: this one has no effect, nor what is below it'
  // The warning has no `key`, because `--validate-config` drops a warning whose key also has an error. The repetition may be the cause of that error.
  return repeated.map(({ key, line }) => ({ severity: 'warning', key: '', message: `${key} ${because}`, file, line }))
}

function needsQuotesWarning(path: readonly (string | number)[]): Finding {
  const message =
    'is read as another text than the one that is written, because it looks like a number or a boolean; put it in quotes'
  return { severity: 'warning', path: path.map(String), message }
}

/** Finds a `postgresql` or `postgresql.parameters` that is no mapping. This is checked before the dynamic configuration is merged into them. */
function fatalShapeError(document: JsonObject): Finding | null {
  const postgresql = document['postgresql']
  if (isTruthy(postgresql) && !isObject(postgresql))
    return { severity: 'fatal', path: ['postgresql'], message: 'is not a dictionary' }
  if (isObject(postgresql) && parametersMapping(postgresql['parameters']) === null)
    return {
      severity: 'fatal',
      path: ['postgresql', 'parameters'],
      message: 'is not a dictionary',
    }
  return null
}

/** Parses the merged document. Each `Section` adds the faults that it meets to the shared list `findings`. */
function parseSections(
  local: JsonObject,
  dynamic: DynamicConfiguration,
  place: Place,
): { readonly config: Config; readonly findings: readonly Finding[] } {
  const findings: Finding[] = []
  const document = mergedDocument(local, dynamic, place.memoryBytes)
  const root = new Section(document, [], findings)
  const store = storeConfig(document)
  const name = root.required('name')
  const scope = root.required('scope')
  const namespace = root.textOrDefault('namespace')
  const citus = citusConfig(document)
  const restapi = root.section('restapi')
  const postgresql = postgresqlConfig(root.section('postgresql'), place)
  const config: Config = {
    document,
    dynamic: dynamic.document,
    timing: dynamic.timing,
    local,
    findings: [],
    unusable: [],
    name,
    scope,
    site: root.text('site') || null,
    namespace,
    storePrefix: storePrefix(namespace, scope, citus?.group ?? null),
    citus,
    log: logConfig(root.section('log')),
    restapi: restapiConfig(restapi),
    ctl: ctlConfig(root.section('ctl'), restapi),
    store,
    bootstrap: bootstrapConfig(root),
    postgresql,
    watchdog: watchdogConfig(root.section('watchdog')),
    fence: fenceConfig(root.section('fence')),
    divergedWal: divergedWalConfig(root.section('diverged_wal'), postgresql.dataDir, place.cwd),
    journal: journalConfig(root.section('journal'), postgresql.dataDir, place.cwd),
    virtualIp: virtualIpConfig(root.section('virtual_ip')),
    tags: tagsConfig(root.section('tags')),
  }
  checkSecurity(root, config)
  if (store.kind === null) findings.push({ severity: 'fatal', path: [], message: noStoreMessage() })
  return { config, findings }
}

/** Tags are published as they are written, because other members parse them by the same rules. */
function tagsConfig(tags: Section): Config['tags'] {
  // `flag` is called only for its warning about a text such as "false", which counts as true.
  for (const name of TRUTHY_TAGS) tags.flag(name)
  return tags.document
}

function citusConfig(document: JsonObject): Config['citus'] {
  const citus = document['citus']
  if (!validCitus(citus)) return null
  return { group: Number(citus['group']), database: textForm(citus['database']) }
}

/** Turns a finding into a problem. Its file and line are `null` if no local file has the key. */
function withLocation({ severity, path, message }: Finding, local: LocalConfiguration): Problem {
  const location = path.length === 0 ? { file: null, line: null } : locate(local, path)
  return { severity: severity === 'warning' ? 'warning' : 'error', key: path.join('.'), message, ...location }
}

function withoutLocation(message: string): Problem {
  return { severity: 'warning', key: '', message, file: null, line: null }
}
