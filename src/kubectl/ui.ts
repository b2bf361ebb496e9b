import { isObject, type JsonObject, parseJson } from '../cluster/text/json.ts'
import { formProblems, manifestOf, readForm } from '../diagnostics/kubernetes/cluster-form.ts'
import { type LocalAnswer, type LocalRequest, serveLocally } from '../http/local-server.ts'
import { listAt, textAt } from '../operator/core/fields.ts'
import { CLUSTERS, Kubectl } from './kubectl.ts'
import { listedCluster } from './ui-overview.ts'

/** Where the page acts. `null`: kubectl has no kubeconfig, as in a pod. */
interface Target {
  readonly context: string | null
  readonly namespace: string | null
}

/** Serves the page until the signal aborts. It calls kubectl, so it has the user's permissions and no others. */
export async function ui(
  flags: readonly string[],
  port: number,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const target = await targetOf(flags)
  // `kubectl config use-context` in another terminal must not redirect a page that still names the old one.
  const pinned = Object.entries(target).flatMap(([name, value]) => (value === null ? [] : `--${name}=${value}`))
  const kubectl = new Kubectl([...flags, ...pinned])
  // A missing CRD or permission ends the command with the message of kubectl.
  await kubectl.get(CLUSTERS)
  await serveLocally(
    {
      port,
      pageAt: (path) => (path === 'ui' ? 'kubectl-ui.html.gz' : null),
      opened: (url) =>
        say(`Open ${url}ui\nThe page acts with your credentials: keep this URL private. Ctrl-C ends it.`),
      answer: (request) => answerPage(kubectl, target, request),
    },
    signal,
  )
}

async function targetOf(flags: readonly string[]): Promise<Target> {
  const given = flags.find((flag) => flag.startsWith('--namespace='))?.replace('--namespace=', '')
  const [context] = listAt(await new Kubectl(flags).configuration().catch(() => undefined), 'contexts')
  if (!context) return { context: null, namespace: given ?? null }
  return {
    context: textAt(context, 'name'),
    namespace: given ?? (textAt(context, 'context', 'namespace') || 'default'),
  }
}

/** Rejects with the message of kubectl, which the page shows. */
export async function answerPage(
  kubectl: Pick<Kubectl, 'get' | 'create'>,
  target: Target,
  { method, path, body }: LocalRequest,
): Promise<LocalAnswer> {
  if (path !== 'clusters') return { status: 404, body: 'there is no such page' }
  if (method === 'GET') return { status: 200, body: JSON.stringify({ ...target, ...(await overview(kubectl)) }) }
  if (method !== 'POST') return { status: 405, body: 'expected GET or POST' }
  const form = readForm(parseJson(body))
  const problems = [...formProblems(form).values()]
  if (problems.length > 0) return { status: 400, body: problems.join('\n') }
  // Not `apply`: an existing cluster of that name stays as it is.
  await kubectl.create(manifestOf(form, target.namespace))
  return { status: 201, body: '' }
}

async function overview(kubectl: Pick<Kubectl, 'get'>): Promise<object> {
  const items = (list: JsonObject): readonly JsonObject[] => listAt(list, 'items').filter(isObject)
  const [clusters, pods] = await Promise.all([
    kubectl.get(CLUSTERS).then(items),
    kubectl.get('pods', '--selector=statefulset.kubernetes.io/pod-name').then(items, (error: Error) => error.message),
  ])
  const [found, warning] = typeof pods === 'string' ? [null, pods] : [pods, null]
  return { clusters: clusters.map((cluster) => listedCluster(cluster, found)), warning }
}
