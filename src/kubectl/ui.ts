/** `kubectl matriarch ui` serves a local web page that lists the clusters of a namespace and creates new ones. */

import * as v from 'valibot'
import { parseJson } from '../cluster/text/json.ts'
import { listOf, object, orNull, read } from '../cluster/text/schema.ts'
import { formProblems, manifestOf, readForm } from '../diagnostics/kubernetes/cluster-form.ts'
import type { ImageVersions } from '../diagnostics/kubernetes/overview.ts'
import { type LocalAnswer, type LocalRequest, serveLocally } from '../http/local-server.ts'
import { annotationOf, nameOf } from '../operator/core/kubernetes.ts'
import { IMAGE_VERSIONS } from '../operator/core/names.ts'
import { OF_STATEFUL_SETS } from './commands.ts'
import { Kubectl } from './kubectl.ts'
import { listedCluster } from './ui-overview.ts'

/** The page acts in this context and namespace. They are `null` if kubectl has no kubeconfig, as in a pod. */
interface Target {
  readonly context: string | null
  readonly namespace: string | null
}

/** Serves the page on 127.0.0.1 until the signal aborts. It calls kubectl, so it has the user's permissions and no others. */
export async function ui(
  flags: readonly string[],
  { port, operatorNamespace }: { readonly port: number; readonly operatorNamespace: string },
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const target = await targetOf(flags)
  // The context and namespace are fixed, so that `kubectl config use-context` in another terminal cannot redirect a page that still shows the old
  // ones.
  const pinned = Object.entries(target).flatMap(([name, value]) => (value === null ? [] : `--${name}=${value}`))
  const kubectl = new Kubectl([...flags, ...pinned])
  // A missing CRD or permission ends the command with the message of kubectl.
  await kubectl.list('postgresql')
  await serveLocally(
    {
      port,
      pageAt: (path) => (path === 'ui' ? 'kubectl-ui.html.gz' : null),
      opened: (url) =>
        say(`Open ${url}ui\nThe page acts with your credentials: keep this URL private. Ctrl-C ends it.`),
      answer: (request) => answerPage(kubectl, { ...target, operatorNamespace }, request),
    },
    signal,
  )
}

const KUBECONFIG = object({
  contexts: listOf(object({ name: v.string(), context: orNull(object({ namespace: v.string() })) })),
})

async function targetOf(flags: readonly string[]): Promise<Target> {
  const given = flags.find((flag) => flag.startsWith('--namespace='))?.replace('--namespace=', '')
  const [current] = read(KUBECONFIG, await new Kubectl(flags).configuration().catch(() => null))?.contexts ?? []
  if (!current) return { context: null, namespace: given ?? null }
  return { context: current.name, namespace: given ?? (current.context?.namespace || 'default') }
}

/**
 * Answers the page's requests: `GET versions`, `GET clusters`, and `POST clusters`, which creates one. Rejects with the message of kubectl, which the
 * page shows.
 */
export async function answerPage(
  kubectl: Pick<Kubectl, 'list' | 'create'>,
  { operatorNamespace, ...target }: Target & { readonly operatorNamespace: string },
  { method, path, body }: LocalRequest,
): Promise<LocalAnswer> {
  if (path === 'versions' && method === 'GET') {
    const { versions, reason } = await imageVersions(kubectl, operatorNamespace)
    return { status: 200, body: JSON.stringify({ versions: versions.join(), reason }) }
  }
  if (path !== 'clusters') return { status: 404, body: 'there is no such page' }
  if (method === 'GET') return { status: 200, body: JSON.stringify({ ...target, ...(await overview(kubectl)) }) }
  if (method !== 'POST') return { status: 405, body: 'expected GET or POST' }
  const form = readForm(parseJson(body))
  const problems = [...formProblems(form, (await imageVersions(kubectl, operatorNamespace)).versions).values()]
  if (problems.length > 0) return { status: 400, body: problems.join('\n') }
  // Unlike `apply`, `create` leaves an existing cluster of that name as it is.
  await kubectl.create(manifestOf(form, target.namespace))
  return { status: 201, body: '' }
}

/**
 * Reads the image's major versions from the operator's Lease. The Lease that was renewed last counts, because an earlier installation of the
 * operator may have left its own Lease behind.
 */
async function imageVersions(kubectl: Pick<Kubectl, 'list'>, namespace: string): Promise<ImageVersions> {
  const list = await kubectl.list('Lease', `--namespace=${namespace}`).catch((error: Error) => error.message)
  if (typeof list === 'string') return { versions: [], reason: list }
  const leases = list.filter((one) => nameOf(one).startsWith('postgres-operator-'))
  const versionLists = leases
    .filter((one) => Boolean(one.spec?.holderIdentity))
    .toSorted((a, b) => (b.spec?.renewTime ?? '').localeCompare(a.spec?.renewTime ?? ''))
    .map((one) => annotationOf(one, IMAGE_VERSIONS))
  const versions = (versionLists.find(Boolean)?.match(/\d+/g) ?? []).toSorted().toReversed()
  if (versions.length > 0) return { versions, reason: '' }
  return {
    versions,
    reason:
      versionLists.length === 0
        ? `no operator runs in the namespace ${namespace}: name its own with --operator-namespace`
        : 'the operator needs the setting docker_image_versions',
  }
}

/** Lists the clusters with their pods. If the pods cannot be read, the clusters are listed without them, and `warning` has the error. */
async function overview(kubectl: Pick<Kubectl, 'list'>): Promise<object> {
  const [clusters, pods] = await Promise.all([
    kubectl.list('postgresql'),
    kubectl.list('Pod', OF_STATEFUL_SETS).catch((error: Error) => error.message),
  ])
  const [found, warning] = typeof pods === 'string' ? [null, pods] : [pods, null]
  return { clusters: clusters.map((cluster) => listedCluster(cluster, found)), warning }
}
