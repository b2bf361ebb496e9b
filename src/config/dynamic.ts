import {
  adjustedTiming,
  DEFAULT_TIMING,
  MINIMUM_TIMING,
  TIMING_KEYS,
  type Timing,
} from '../cluster/settings/settings.ts'
import { isObject, type Json, type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { isTruthy, textForm } from '../cluster/text/values.ts'
import { onlyKeys, withoutKeys } from './document-path.ts'
import { LOCAL_ONLY, STANDBY_CLUSTER_KEYS } from './dynamic-keys.ts'
import { checkedDynamicParameters, parametersMapping } from './enforced-parameters.ts'
import type { Finding } from './sections/section.ts'
import { dynamicFindings } from './validation/dynamic-findings.ts'

/** The part of the dynamic configuration, the `config` key in the DCS, that takes effect on this member. */
export interface DynamicConfiguration {
  /**
   * The document that the agent caches on disk, and writes back to a DCS that has lost it. It has the adjusted timings, and the last good value in
   * place of an unusable value.
   */
  readonly document: JsonObject
  readonly timing: Timing
  /** The known keys of `standby_cluster`. */
  readonly standbyCluster: JsonObject
  /** The section `postgresql`, without local-only keys and with its enforced parameters checked. */
  readonly postgresql: JsonObject
  /** The values that have no effect, or not the intended one. The severity `error` marks an unusable value. */
  readonly findings: readonly Finding[]
}

/**
 * Parses a dynamic document. A bad value is replaced by the last good one, and never keeps the others from taking effect.
 * @param minimum the lowest `ttl`, `loop_wait` and `retry_timeout` that are allowed
 * @param previous the `document` that this function returned last, or `{}` at first
 */
export function readDynamic(
  given: JsonObject,
  minimum: Timing = MINIMUM_TIMING,
  previous: JsonObject = {},
): DynamicConfiguration {
  const lastGood = adjustedTiming(previous, minimum).timing
  const { timing, warnings } = adjustedTiming(given, minimum, lastGood)
  const document = withGoodSections(withTiming(given, timing), previous)
  const section = sectionOf(document, 'postgresql')
  const checked = checkedDynamicParameters(parametersMapping(section['parameters']) ?? {})
  return {
    document,
    timing,
    standbyCluster: onlyKeys(sectionOf(document, 'standby_cluster'), STANDBY_CLUSTER_KEYS),
    postgresql: { ...withoutKeys(section, LOCAL_ONLY), parameters: checked.parameters },
    findings: [
      ...dynamicFindings(given),
      ...warnings.map((message): Finding => ({ severity: 'warning', path: [], message })),
      ...checked.findings,
    ],
  }
}

/** Writes the adjusted timings into the document. A value that needs no adjustment stays as it is written. */
function withTiming(document: JsonObject, timing: Timing): JsonObject {
  const adjusted = Object.entries(TIMING_KEYS).flatMap(([key, field]) => {
    const given: Json = document[key] ?? DEFAULT_TIMING[field]
    return document[key] !== null && textForm(given) === String(timing[field]) ? [] : [[key, timing[field]] as const]
  })
  return adjusted.length === 0 ? document : { ...document, ...Object.fromEntries(adjusted) }
}

/** Replaces a section that is no mapping with the previous one. `postgresql.parameters` is checked separately. */
function withGoodSections(document: JsonObject, previous: JsonObject): JsonObject {
  const good = ['postgresql', 'standby_cluster'].reduce((all, key) => withGoodMapping(all, previous, key), document)
  const { postgresql } = good
  if (!isObject(postgresql) || parametersMapping(postgresql['parameters']) !== null) return good
  return { ...good, postgresql: withGoodMapping(postgresql, sectionOf(previous, 'postgresql'), 'parameters') }
}

/** Keeps the value of `key` if it is a mapping or empty. Any other value is replaced by the previous one, or removed if there was none. */
function withGoodMapping(document: JsonObject, previous: JsonObject, key: string): JsonObject {
  const value = document[key]
  if (isObject(value) || !isTruthy(value)) return document
  const others = withoutKeys(document, [key])
  const before = previous[key]
  return before === undefined ? others : { ...others, [key]: before }
}
