// The validation rules of the `postgresql` CRD, written in CEL (Common Expression Language). With them the API server refuses an impossible change on
// `kubectl apply`, before the operator sees it. `self` is the new object and `oldSelf` the stored one.

import type { JsonObject } from '../../../cluster/text/json.ts'
import { CLUSTER_NAME, NAME_MAX, REPOSITORY_KINDS } from './cluster.ts'

/**
 * Existing clusters may have names this long, although new ones are limited to `NAME_MAX`. A stricter rule for existing objects would make the API
 * server refuse updates of their status, and block their deletion.
 */
export const STORED_NAME_MAX = 58

/**
 * The API server uses `message` if it cannot evaluate `messageExpression`.
 */
const rule = (holds: string, message: string, more: JsonObject = {}): JsonObject => ({ rule: holds, message, ...more })

/**
 * Builds a CEL rule that compares a field's new value, by `holds`, with its previous value in the spec and with its actual value in the status. One
 * passing comparison is enough. So a change that never took effect, such as a volume size that was never reached, can be undone.
 */
const holdsForSpecOrStatus = (path: string, status: string, holds: (now: string, before: string) => string): string =>
  `${holds(`self.${path}`, `oldSelf.${path}`)} || ` +
  `(has(oldSelf.status) && has(oldSelf.status.${status}) && ${holds(`self.${path}`, `oldSelf.status.${status}`)})`

/** CEL for "`size` is at least `least`". It holds if `least` is no valid quantity, so that such a value can be corrected. */
const isAtLeast = (size: string, least: string): string =>
  `(!isQuantity(${least}) || (isQuantity(${size}) && !quantity(${size}).isLessThan(quantity(${least}))))`

/** The rule that a volume's size is not lowered. `unless` is CEL that ends in `||`, for the cases that are exempt. */
const neverShrinks = (field: string, unless = ''): JsonObject =>
  rule(unless + holdsForSpecOrStatus(`spec.${field}.size`, `${field}Size`, isAtLeast), 'a volume cannot shrink', {
    fieldPath: `.spec.${field}.size`,
    messageExpression: `'a volume cannot shrink from ' + oldSelf.spec.${field}.size + ' to ' + self.spec.${field}.size`,
  })

/** The status gets `walVolumeSize` as soon as one claim is bound. Until then the WAL volume may still change or go. */
const NO_WAL_VOLUME = '!has(oldSelf.spec.walVolume) || !has(oldSelf.status) || !has(oldSelf.status.walVolumeSize)'

/**
 * The API server checks these CEL rules for the whole object on `kubectl apply`. They refuse a new name that is too long, a smaller volume, the
 * removal of the WAL volume and an older major version.
 */
export const OBJECT_RULES: readonly JsonObject[] = [
  rule(
    `self.metadata.name.size() <= ${STORED_NAME_MAX} && self.metadata.name.matches('${CLUSTER_NAME.source}')`,
    `metadata.name: expected a letter, then lower-case letters, digits and "-", at most ${NAME_MAX} characters`,
  ),
  rule(
    `oldSelf.hasValue() || self.metadata.name.size() <= ${NAME_MAX}`,
    `metadata.name: expected at most ${NAME_MAX} characters`,
    // With this, the rule also runs when the object is created, and so has no `oldSelf`.
    { optionalOldSelf: true },
  ),
  neverShrinks('volume'),
  neverShrinks('walVolume', `!has(self.spec.walVolume) || ${NO_WAL_VOLUME} || `),
  rule(
    `has(self.spec.walVolume) || ${NO_WAL_VOLUME}`,
    "cannot be removed: the members' WAL, with committed transactions, is on these volumes. Clone the cluster instead",
    { fieldPath: '.spec.walVolume' },
  ),
  rule(
    // An older version is allowed in two cases: it is `status.previousMajorVersion`, whose data an unfinished upgrade still has, or the cluster has
    // never run and so has no data.
    `${holdsForSpecOrStatus('spec.postgresql.version', 'majorVersion', (now, before) => `int(${now}) >= int(${before})`)} || ` +
      '(has(oldSelf.status) && has(oldSelf.status.previousMajorVersion) && self.spec.postgresql.version == oldSelf.status.previousMajorVersion) || ' +
      "(has(oldSelf.status) && has(oldSelf.status.PostgresClusterStatus) && !has(oldSelf.status.majorVersion) && oldSelf.status.PostgresClusterStatus in ['Creating', 'CreateFailed'])",
    'PostgreSQL cannot go back to an older major version',
    {
      fieldPath: '.spec.postgresql.version',
      messageExpression:
        "'PostgreSQL cannot go back from ' + oldSelf.spec.postgresql.version + ' to ' + self.spec.postgresql.version",
    },
  ),
]

/** The rules on synchronous replication do not apply to a cluster that is scaled to zero, or that has no `spec.patroni`. */
const NO_MEMBERS_OR_PATRONI_SECTION = 'self.numberOfInstances == 0 || !has(self.patroni)'

/** These rules are attached to `spec`, so they do not keep the operator from writing the status of an older object that breaks them. */
export const SPEC_RULES: readonly JsonObject[] = [
  ...['volume', 'walVolume'].map((field) =>
    rule(
      `!has(self.${field}) || !has(self.${field}.maxSize) || ${isAtLeast(`self.${field}.maxSize`, `self.${field}.size`)}`,
      `expected a maxSize of at least spec.${field}.size`,
      { fieldPath: `.${field}.maxSize` },
    ),
  ),
  rule(
    `!has(self.backup) || [${REPOSITORY_KINDS.map((field) => `has(self.backup.${field})`).join(', ')}].exists_one(one, one)`,
    `expected exactly one of ${REPOSITORY_KINDS.join(', ')} in spec.backup`,
    { fieldPath: '.backup' },
  ),
  rule(
    `${NO_MEMBERS_OR_PATRONI_SECTION} || !has(self.patroni.synchronous_node_count) || self.patroni.synchronous_node_count <= 1 || ` +
      'self.numberOfInstances > self.patroni.synchronous_node_count',
    'expected more members than spec.patroni.synchronous_node_count: the primary and its synchronous standbys',
    { fieldPath: '.numberOfInstances' },
  ),
  rule(
    `${NO_MEMBERS_OR_PATRONI_SECTION} || !has(self.patroni.synchronous_mode_strict) || !self.patroni.synchronous_mode_strict || ` +
      'self.numberOfInstances > 1',
    'expected at least 2 members: with spec.patroni.synchronous_mode_strict a primary without a standby takes no writes',
    { fieldPath: '.numberOfInstances' },
  ),
]
