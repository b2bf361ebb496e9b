/*
 * The text of `matriarch operator check`, which a user reads before this operator takes over (adopts) the clusters of Zalando's operator.
 */

import { problemText } from '../kinds/field.ts'
import {
  type AnyObject,
  type Cluster,
  fullName,
  type Kind,
  type Kinds,
  namespaceOf,
  referenceOf,
} from '../kubernetes.ts'
import { acceptedManifest } from '../manifest/policy.ts'
import { withTlsDefaults } from '../objects/connections.ts'
import type { Settings, SettingsOutcome } from '../settings.ts'
import { whyPodsUseOtherDcs } from '../steps/other-store.ts'
import { hasTeams, whyNoLogin } from '../teams/login.ts'
import { podChanges, serviceChanges } from './changes.ts'

type Find = <K extends Kind>(kind: K, name: string) => Kinds[K] | undefined

interface Effects {
  /** With any of these findings the operator would refuse to adopt the cluster, or data or backups would be at risk. */
  readonly blockers: readonly string[]
  readonly changes: readonly string[]
  readonly ignored: readonly string[]
}

/** Reports what this operator, with these settings, would do to the clusters among the objects. */
export function adoptionReport(
  objects: readonly AnyObject[],
  outcome: SettingsOutcome,
): { readonly text: string; readonly blockers: number } {
  const byKey = new Map(objects.map((one) => [`${one.kind} ${fullName(referenceOf(one))}`, one]))
  const sections = [
    ['Settings', settingFindings(outcome)] as const,
    ...objects
      .filter(({ kind }) => kind === 'postgresql')
      .map((cluster) => {
        const find: Find = (kind, name) =>
          byKey.get(`${kind} ${namespaceOf(cluster)}/${name}`) as Kinds[typeof kind] | undefined
        return [`Cluster ${fullName(referenceOf(cluster))}`, clusterFindings(cluster, find, outcome.settings)] as const
      }),
  ]
  const blockers = sections.reduce((sum, [, findings]) => sum + findings.blockers.length, 0)
  const verdict = blockers === 0 ? 'Nothing blocks' : blockers === 1 ? '1 issue blocks' : `${blockers} issues block`
  return {
    text: `${sections.map(([title, findings]) => section(title, findings)).join('\n')}\n${verdict} the adoption.\n`,
    blockers,
  }
}

function section(title: string, { blockers, changes, ignored }: Effects): string {
  const lines = [
    ...blockers.map((line) => `BLOCKS   ${line}`),
    ...changes.map((line) => `changes  ${line}`),
    ...ignored.map((line) => `ignored  ${line}`),
  ]
  return `${title}\n${(lines.length > 0 ? lines : ['no findings']).map((line) => `  ${line}\n`).join('')}`
}

/** Sorts the findings on the operator's settings. A refused key is not listed as ignored too. */
function settingFindings({ settings, problems, unknown, refusals }: SettingsOutcome): Effects {
  const isRefused = (key: string): boolean => refusals.some((one) => one.key === key)
  return {
    blockers: [
      ...refusals.map(problemText),
      ...(settings.docker_image === '' ? ['docker_image is not set'] : []),
      ...spiloImage('docker_image', settings.docker_image),
    ],
    changes: !settings.enable_finalizers
      ? ['enable_finalizers is false: deleting a manifest will no longer delete its volumes and Secrets']
      : settings.enable_persistent_volume_claim_deletion
        ? []
        : ['deleting a manifest will keep its volumes, unless enable_persistent_volume_claim_deletion is true'],
    ignored: [
      ...problems.filter(({ key }) => !isRefused(key)).map(problemText),
      ...unknown.filter((key) => !isRefused(key)),
    ],
  }
}

function clusterFindings(object: Cluster, find: Find, settings: Settings): Effects {
  const parsed = acceptedManifest(object, settings)
  if (parsed.kind === 'invalid') return { blockers: parsed.problems.map(problemText), changes: [], ignored: [] }
  const { manifest } = parsed
  const noLogin = hasTeams(settings) ? whyNoLogin(settings, manifest.spec) : null
  const set = find('StatefulSet', manifest.name)
  const template = set?.spec?.template ?? {}
  // The check takes pods, so the template stands in for the first one.
  const dcsMismatch = set
    ? whyPodsUseOtherDcs([{ ...template, metadata: { name: `${manifest.name}-0` } }], settings)
    : null
  // The TLS defaults are derived from the existing template alone, without any pods.
  const connections = { before: template, pods: [], hadRestTls: null }
  const pods = set
    ? podChanges(withTlsDefaults(manifest, settings, connections), settings, set)
    : { blockers: [], changes: ['the input has no StatefulSet of this name: its pods were not compared'] }
  return {
    blockers: [
      ...(dcsMismatch === null ? [] : [dcsMismatch]),
      ...spiloImage('spec.dockerImage', manifest.spec.image ?? ''),
      ...pods.blockers,
    ],
    changes: [
      ...pods.changes,
      ...serviceChanges(manifest, settings, (name) => find('Service', name)),
      ...(noLogin === null ? [] : [`team members have ${noLogin}`]),
    ],
    ignored: manifest.ignored,
  }
}

/** Returns a blocker if the image is Zalando's Spilo, which has Patroni instead of Matriarch. */
function spiloImage(key: string, image: string): readonly string[] {
  return /(^|\/)spilo[^/]*$/.test(image) ? [`${key} is ${image}: expected Matriarch's image`] : []
}
