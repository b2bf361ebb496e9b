import { agentKind } from '../../cluster/agent-kind.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { adjustedTiming, MINIMUM_GUARDED_TIMING, MINIMUM_TIMING, TIMING_KEYS } from '../../cluster/settings/settings.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { readDynamic } from '../../config/dynamic.ts'
import type { Finding } from '../../config/sections/section.ts'
import { similarName } from '../../config/validation/similar-name.ts'
import type { Log } from '../../ports/log.ts'
import { knownParameters } from '../../postgres/configuration/parameter-rules.ts'
import { CtlError } from '../errors.ts'

/** What a change brings with it: what was odd before is none of its business. */
function newFindings(before: JsonObject, after: JsonObject): readonly Finding[] {
  const old = new Set(findings(before).map(print))
  return findings(after).filter((one) => !old.has(print(one)))
}

/** Each member tells its own limits; here those count that some member may have. */
function findings(document: JsonObject): readonly Finding[] {
  return [...readDynamic(document, MINIMUM_GUARDED_TIMING).findings, ...misspelledParameters(document)]
}

/** No version of PostgreSQL has them. Those of extensions have a dot; others may be of a build of one's own. */
function misspelledParameters(document: JsonObject): Finding[] {
  const section = document['postgresql']
  const parameters = isObject(section) ? section['parameters'] : undefined
  if (!isObject(parameters)) return []
  const known = knownParameters()
  return Object.keys(parameters).flatMap((name): Finding[] => {
    if (name.includes('.') || known.has(name.toLowerCase())) return []
    const meant = similarName(name.toLowerCase(), known)
    const message = `PostgreSQL has no such parameter${meant === null ? '' : `; is ${meant} meant?`}`
    return [{ severity: meant === null ? 'warning' : 'error', path: ['postgresql', 'parameters', name], message }]
  })
}

/** @throws {CtlError} where members could not use a value of the changed configuration */
export function refuseUnusable(before: JsonObject, after: JsonObject): void {
  const unusable = newFindings(before, after).filter((one) => one.severity === 'error')
  if (unusable.length === 0) return
  const told = unusable.map(print).join('\n  ')
  throw new CtlError(`Nothing was changed, members could not use this:\n  ${told}\n(--force stores it all the same)`)
}

/** A typing error would change nothing and nobody would know why. */
export function tellFindings(log: Log, before: JsonObject, after: JsonObject): void {
  for (const one of newFindings(before, after)) log.warning(print(one))
}

/** Patroni has no lease guard, and raises timings that are only safe with one. */
export function tellTimingOfPatroni(log: Log, members: readonly Member[], document: JsonObject): void {
  const names = members.filter(({ data }) => agentKind(data) === 'patroni').map(({ name }) => name)
  if (names.length === 0) return
  const ours = adjustedTiming(document, MINIMUM_GUARDED_TIMING).timing
  const theirs = adjustedTiming(document, MINIMUM_TIMING).timing
  for (const [key, field] of Object.entries(TIMING_KEYS)) {
    if (ours[field] !== theirs[field])
      log.warning(`${key}: Patroni (${names.join(', ')}) uses ${theirs[field]}, not ${ours[field]}`)
  }
}

function print({ path, message }: Finding): string {
  return path.length === 0 ? message : `${path.join('.')}: ${message}`
}
