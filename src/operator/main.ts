/*
 * The entry of the Kubernetes operator. It reads its settings, waits until it holds the Kubernetes Lease, so that only one replica acts, and then
 * runs the controller. `Vitals` answers its probes and metrics.
 */

import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { errorText } from '../cluster/text/error-text.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { VERSION } from '../cluster/version.ts'
import { EARLY_LOG } from '../config/sections/section-log.ts'
import { Gateway, NO_ACCESS } from '../http/gateway.ts'
import { Connection } from '../kubernetes/connection.ts'
import { readApiServer } from '../kubernetes/credentials.ts'
import { createLogging } from '../log/logging.ts'
import { type Budget, budgetOf } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { systemClock } from '../system/clock.ts'
import { exitAfterOutput } from '../system/exit.ts'
import { systemRandom } from '../system/random.ts'
import { classifyApiAnswer, KubernetesApi } from './api.ts'
import { checkAdoption } from './check.ts'
import { Controller } from './controller.ts'
import { definitions } from './core/kinds/definitions.ts'
import { asMap, entriesOf, problemText } from './core/kinds/field.ts'
import { API_VERSION, fullName, referenceTo } from './core/kubernetes.ts'
import { IMAGE_VERSIONS } from './core/names.ts'
import { DEFAULT_SETTINGS, parseSettings, type Settings } from './core/settings.ts'
import { serveVitals } from './health/server.ts'
import { Vitals } from './health/vitals.ts'
import { Lease } from './lease.ts'
import { yamlValue } from './parts/yaml-value.ts'
import { Reconciler } from './reconciler.ts'
import { probeHost } from './silent-nodes.ts'

const USAGE = `usage: matriarch operator
       matriarch operator definition | settings
       matriarch operator check [SETTINGS-FILE] < OBJECTS

Runs PostgreSQL clusters from objects of the kind "postgresql" (${API_VERSION}) on Kubernetes.

commands:
  definition            print its CRDs, for kubectl apply -f -
  settings              print all settings with their defaults
  check                 list what an adoption would change; changes nothing. Exit status 1 if an issue blocks one
                        OBJECTS: the output of kubectl get postgresql,statefulset,service -A -o json
                        SETTINGS-FILE: a ConfigMap, an OperatorConfiguration, or the values of the Helm chart

environment:
  WATCHED_NAMESPACE                      namespaces to watch: a,b,c; empty: its own; *: all
  CONTROLLER_ID                          only clusters whose annotation acid.zalan.do/controller has this value
  CONFIG_MAP_NAME                        a ConfigMap with settings
  POSTGRES_OPERATOR_CONFIGURATION_OBJECT an OperatorConfiguration; takes precedence over the ConfigMap
  OPERATOR_IMAGE                         its own image, where it may not read its pod
  OPERATOR_LISTEN                        [HOST]:PORT for /healthz, /readyz and /metrics; empty: no port is opened
`

/** The time limit for each read from the API server at the start. */
const START_MS = 60_000
/** How long the exit waits for pending output. */
const END_MS = 1000
/** The gateway takes its time limits from a cluster's timing settings. The operator has none, so it passes their defaults. */
const TIMING = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 }

async function runOperator(args: readonly string[]): Promise<number> {
  if (args[0] === 'definition') {
    process.stdout.write(`${JSON.stringify({ apiVersion: 'v1', kind: 'List', items: definitions() }, null, 2)}\n`)
    return 0
  }
  if (args[0] === 'settings') {
    process.stdout.write(`${JSON.stringify(DEFAULT_SETTINGS, null, 2)}\n`)
    return 0
  }
  if (args[0] === 'check' && args.length <= 2 && !args[1]?.startsWith('-')) return checkAdoption(args[1])
  if (args.length > 0) {
    process.stdout.write(USAGE)
    return args[0] === '-h' || args[0] === '--help' ? 0 : 2
  }
  const logging = createLogging(EARLY_LOG, { wallMs: () => systemClock.wallMs(), pid: process.pid, fileMode: 0o600 })
  const unfiltered = logging.log('operator')
  let isDebugging = false
  const log: Log = {
    debug: (message) => isDebugging && unfiltered.debug(message),
    info: (message) => unfiltered.info(message),
    warning: (message) => unfiltered.warning(message),
    error: (message) => unfiltered.error(message),
    critical: (message) => unfiltered.critical(message),
  }
  const end = new AbortController()
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => end.abort())
  const vitals = new Vitals(systemClock)
  // The variable's name has no _PORT or _HOST, because a kubelet sets such variables for the Services of the namespace.
  const address = process.env['OPERATOR_LISTEN']
  if (address) await serveVitals(address, vitals)
  const api = connect(log, end.signal)
  const ownNamespace = process.env['OPERATOR_NAMESPACE'] || process.env['POD_NAMESPACE'] || 'default'
  const settings = await readSettings(api, ownNamespace, log, end.signal)
  if (settings === null) return logging.flush().then(() => 1)
  isDebugging = settings.debug_logging
  const watched = process.env['WATCHED_NAMESPACE'] || settings.watched_namespace || ownNamespace
  // The empty name stands for all namespaces.
  const namespaces = watched === '*' ? [''] : watched.split(/[\s,]+/).filter(Boolean)
  const controllerId = process.env['CONTROLLER_ID'] ?? ''
  const common = { api, clock: systemClock, log, settings, vitals }
  log.info(`Matriarch's operator ${VERSION} manages clusters in ${watched === '*' ? 'all namespaces' : watched}`)
  // Operators with the same controller ID and namespaces manage the same clusters, so they must compete for the same Lease.
  const leaseSuffix = createHash('sha256').update(`${controllerId} ${watched}`).digest('hex').slice(0, 8)
  const versions = await imageVersions(api, settings, ownNamespace, budgetOf(systemClock, START_MS, end.signal))
  // Only an operator without `CONTROLLER_ID` publishes its image's PostgreSQL versions. They are for the form of `kubectl matriarch ui`, which
  // creates clusters without a controller annotation.
  const annotations = { [IMAGE_VERSIONS]: (controllerId === '' && versions.join()) || null }
  const lease = new Lease(
    { ...common, identity: hostname(), annotations },
    { namespace: ownNamespace, name: `postgres-operator-${leaseSuffix}` },
  )
  const work = (held: AbortSignal): Promise<void> =>
    new Controller({
      ...common,
      namespaces,
      controllerId,
      probe: probeHost,
      reconciler: new Reconciler({ ...common, workingSince: systemClock.now() }, namespaces),
    }).run(held)
  await lease.whileHeld((held) => vitals.whileHoldingLease(() => work(held)), end.signal)
  await logging.flush()
  return 0
}

/** The operator reaches the API server through the same gateway as the agents' Kubernetes DCS, which retries requests and renews credentials. */
function connect(log: Log, closing: AbortSignal): KubernetesApi {
  const connection = new Connection({
    clock: systemClock,
    log,
    userAgent: `Matriarch-operator/${VERSION}`,
    read: () => readApiServer({ cacert: null, context: null }, process.env),
    bypass: false,
    closing,
  })
  const gateway = new Gateway(NO_ACCESS, {
    clock: systemClock,
    random: systemRandom,
    log,
    timing: () => TIMING,
    meaning: (answer) => {
      // The token may have been rotated, so the connection has to read its credentials again.
      if (answer.status === 401) connection.invalidateCredentials()
      return classifyApiAnswer(answer)
    },
    refresh: async (budget) => {
      const found = await connection.access(budget)
      if (typeof found === 'string') return found
      gateway.access = found
      return null
    },
  })
  return new KubernetesApi(gateway)
}

/**
 * Reads the OperatorConfiguration or the ConfigMap that the environment names. Without either, the defaults apply.
 * @returns `null` if a protective setting is refused, or if the settings cannot be read, since falling back to the defaults might replace every pod
 */
async function readSettings(
  api: KubernetesApi,
  ownNamespace: string,
  log: Log,
  signal: AbortSignal,
): Promise<Settings | null> {
  const configurationName = process.env['POSTGRES_OPERATOR_CONFIGURATION_OBJECT'] ?? ''
  const configMapName = process.env['CONFIG_MAP_NAME'] ?? ''
  let document: JsonObject = {}
  if (configurationName !== '' || configMapName !== '') {
    const [namespace = '', name = ''] = configMapName.includes('/')
      ? configMapName.split('/')
      : [ownNamespace, configMapName]
    const reference =
      configurationName === ''
        ? referenceTo('ConfigMap', { namespace }, name)
        : referenceTo('OperatorConfiguration', { namespace: ownNamespace }, configurationName)
    const found = await api.get<'ConfigMap' | 'OperatorConfiguration'>(
      reference,
      budgetOf(systemClock, START_MS, signal),
    )
    if (found.kind !== 'done') {
      const reason = found.kind === 'absent' ? 'not found' : found.reason
      log.critical(`Settings cannot be read from ${reference.kind} ${fullName(reference)}: ${reason}`)
      return null
    }
    document = asMap((found.object as JsonObject)[configurationName === '' ? 'data' : 'configuration'])
  }
  const { settings, problems, unknown, refusals } = parseSettings(document, yamlValue)
  for (const refusal of refusals)
    log.critical(`Protective setting ${problemText(refusal)}. The operator does not start.`)
  if (refusals.length > 0) return null
  if (!settings.enable_finalizers) log.warning('enable_finalizers is false: the volumes of a deleted cluster remain.')
  for (const { key, message } of problems) log.error(`Setting ${key} ${message}. Its default value is used.`)
  if (unknown.length > 0) log.warning(`Settings that are not supported, and ignored: ${unknown.join(', ')}`)
  return { ...settings, operator_namespace: settings.operator_namespace || ownNamespace }
}

const MAJORS = '/usr/lib/matriarch-image/majors'

/**
 * Finds the major versions in `docker_image`. The operator can see them only if it runs that image itself.
 * @returns an empty list if they are not known
 */
async function imageVersions(
  api: KubernetesApi,
  settings: Settings,
  namespace: string,
  budget: Budget,
): Promise<readonly string[]> {
  if (settings.docker_image_versions !== '') return entriesOf(settings.docker_image_versions)
  const majors = (await readFile(MAJORS, 'utf8').catch(() => '')).match(/\d+/g) ?? []
  if (majors.length === 0) return []
  // An operator that is limited to other namespaces may not read its own pod.
  const named = process.env['OPERATOR_IMAGE']
  const pod = named ? null : await api.get({ kind: 'Pod', namespace, name: hostname() }, budget)
  const own = pod?.object?.spec?.containers[0]?.image ?? named
  return own === settings.docker_image ? majors : []
}

runOperator(process.argv.slice(2))
  .then((code) => exitAfterOutput(code, END_MS))
  .catch((error: unknown) => {
    process.stderr.write(`matriarch operator: ${errorText(error)}\n`)
    exitAfterOutput(1, END_MS)
  })
