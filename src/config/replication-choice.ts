/*
 * Tells a user's choice of replication from the default (cluster/settings/default-replication.ts): in the file of a new cluster, in an existing
 * cluster that names no mode, and across edits of the dynamic configuration.
 */
import { type DeclaredMember, defaultReplication, setsParameter } from '../cluster/settings/default-replication.ts'
import { SETTINGS } from '../cluster/settings/setting-table.ts'
import { synchronousDefault } from '../cluster/settings/settings.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { at, onlyKeys, withoutKeys } from './document-path.ts'
import { mergePatch } from './merge.ts'
import type { Config } from './types.ts'

const MODE = 'synchronous_mode'
/** Records where the mode has come from: the user (`chosen`), or the default in one of its stages. */
const ORIGIN = 'synchronous_default'
/** These have no effect without a mode, so a document that names none may hold any old value. */
const DETAILS = ['synchronous_mode_strict', 'synchronous_node_count']

/** Whether the document neither names a mode nor records that the user has removed it. */
export function namesNoMode(document: JsonObject): boolean {
  return !(MODE in document) && ['requested', 'adopted'].includes(textForm(document[ORIGIN] ?? 'requested'))
}

const hasOwnStandbyNames = (document: JsonObject): boolean =>
  setsParameter(document['postgresql'], 'synchronous_standby_names')

/**
 * The user's choice that keeps a cluster without a mode as it is; `null`: there is none. A `false` in the local file counts although it has no
 * other effect on an existing cluster, because it says what the user wants, unless the default has been requested since.
 */
export function ownChoice(
  local: JsonObject,
  dynamic: JsonObject,
): 'synchronous_standby_names' | 'synchronous_mode' | null {
  if ([local, dynamic].some(hasOwnStandbyNames)) return 'synchronous_standby_names'
  if (dynamic[ORIGIN] === 'requested') return null
  const written = [local[MODE], at(local, ['bootstrap', 'dcs', MODE])]
  return written.some((value) => value !== undefined && SETTINGS.synchronous_mode.parse(value) === 'off') ? MODE : null
}

/** The dynamic configuration for the `bootstrap` section of a file that is derived from `local`, and must not lose its `false`. */
export function withChoiceOfFile(local: JsonObject, dynamic: JsonObject): JsonObject {
  return namesNoMode(dynamic) && ownChoice(local, dynamic) === MODE ? { ...dynamic, [MODE]: false } : dynamic
}

/** Whether a cluster will be converted, as far as its dynamic configuration and one member's file tell. */
export function awaitsConversion(local: JsonObject, dynamic: JsonObject): boolean {
  return namesNoMode(dynamic) && ownChoice(local, dynamic) === null
}

/**
 * Adds the default to the dynamic configuration of a new cluster, unless its file chooses otherwise.
 * @param publishedMembers without them and their tags, `bootstrap.members` is only counted
 */
export function foundingConfig(
  { local, bootstrap }: Pick<Config, 'local' | 'bootstrap'>,
  dynamic: JsonObject,
  publishedMembers?: readonly DeclaredMember[],
): JsonObject {
  const written = bootstrap?.dcs ?? {}
  // The second cluster of a major upgrade has the settings of an existing one, and gets the default as that would.
  if (!awaitsConversion(local, written) || 'upgrade' in written) return dynamic
  const untaggedMembers = (bootstrap?.members ?? []).map(() => ({}))
  const members = untaggedMembers.length > 0 && publishedMembers ? publishedMembers : untaggedMembers
  return { ...dynamic, ...defaultReplication(members), ...onlyKeys(written, DETAILS) }
}

/** The document of an existing cluster with the default. The details go, because they could make commits wait for an absent standby. */
export function converted(document: JsonObject): JsonObject {
  return { ...withoutKeys(document, DETAILS), ...defaultReplication([]), [ORIGIN]: 'converted' }
}

/**
 * Turns the `synchronous_standby_names` of an adopted server into the strict mode of the same kind. The list cannot stay once a standby has joined,
 * because a member streams under its member name. It cannot go earlier, because a mode waits only for members.
 * @returns `null` unless the document still has such a list
 */
export function withAdoptedMode(document: JsonObject): JsonObject | null {
  const path = ['postgresql', 'parameters', 'synchronous_standby_names']
  const names = textForm(at(document, path) ?? '').trim()
  if (document[ORIGIN] !== 'adopted' || MODE in document || names === '') return null
  const [, word = '', count = '1'] = /^(?:(ANY|FIRST)\s+)?(\d+)\s*\(/i.exec(names) ?? []
  return mergePatch(document, {
    [MODE]: word.toUpperCase() === 'ANY' ? 'quorum' : true,
    [ORIGIN]: null,
    synchronous_mode_strict: true,
    synchronous_node_count: Number(count),
    postgresql: { parameters: { synchronous_standby_names: null } },
  })
}

/** The values that `converted` removes. */
export function unusedDetails(document: JsonObject): JsonObject {
  return onlyKeys(document, DETAILS)
}

/** Completes a document that replaces `stored`. One that says nothing about the mode turns no synchronous replication off. */
export function choiceAfterReplacement(stored: JsonObject, proposed: JsonObject): JsonObject {
  if (!namesNoMode(proposed)) return choiceAfterPatch(stored, proposed, proposed)
  if (hasOwnStandbyNames(proposed)) return proposed
  if (SETTINGS.synchronous_mode.read(stored[MODE]) === 'off') return { ...proposed, ...onlyKeys(stored, [ORIGIN]) }
  const isDefault = ORIGIN in stored && stored[ORIGIN] !== 'chosen'
  return isDefault
    ? { ...withoutKeys(proposed, DETAILS), ...onlyKeys(stored, [MODE, ORIGIN, ...DETAILS]) }
    : converted(proposed)
}

/** Records in `result` that the patch has named or removed the mode, so that the default does not apply again. A saved copy chooses nothing. */
export function choiceAfterPatch(stored: JsonObject, patch: JsonObject, result: JsonObject): JsonObject {
  const isChoice =
    patch[MODE] === null ? patch[ORIGIN] !== 'requested' : MODE in patch && ORIGIN in stored && !(ORIGIN in patch)
  if (isChoice) return { ...result, [ORIGIN]: 'chosen' }
  // The agents would overwrite the user's new list of standbys.
  const hasNewStandbyNames =
    synchronousDefault(result) !== null && hasOwnStandbyNames(result) && !hasOwnStandbyNames(stored)
  return hasNewStandbyNames ? { ...result, [MODE]: false, [ORIGIN]: 'chosen' } : result
}
