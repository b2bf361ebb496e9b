import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, parseBool, parseInteger, textForm, textItems } from '../../cluster/text/values.ts'
import { type ParsedSection, SectionReader } from '../section-reader.ts'

export type Labels = Readonly<Record<string, string>>

/** A port as the leader's Endpoints list it. */
export interface EndpointPort {
  readonly port: number
  readonly name?: string
  readonly protocol?: string
}

/** The parsed section `kubernetes` of the configuration, for the Kubernetes API as the DCS. */
export interface KubernetesOptions {
  readonly namespace: string
  /** These labels, together with that of the scope, select the objects and pods of the cluster. */
  readonly labels: Labels
  readonly scopeLabel: string
  readonly role: RoleLabels
  /** The keys lie on Endpoints; otherwise on ConfigMaps. */
  readonly useEndpoints: boolean
  /** `null`: the pod's own address is used. */
  readonly podIp: string | null
  readonly ports: readonly EndpointPort[]
  /** Connect to the API servers directly, and not through the Service `kubernetes`. */
  readonly bypassService: boolean
  readonly cacert: string | null
  /** The context of the kubeconfig file, for use outside a pod. */
  readonly context: string | null
  /** The HTTP status codes after which a request is retried, besides 500, 503 and 504. */
  readonly retriable: readonly number[]
}

/** The label that shows a member's role on its pod (`label`), and its value for each role. */
export interface RoleLabels {
  readonly label: string
  readonly leader: string
  readonly follower: string
  readonly standbyLeader: string
  /** A second label with the role, for use while an operator migrates to another role label or to other values. */
  readonly temporary: string | null
  /** The pod has these labels while its data are being created. */
  readonly bootstrap: Labels
}

const POSTGRES_PORT = 5432

export function parseKubernetesOptions(section: JsonObject): ParsedSection<KubernetesOptions> {
  const reader = new SectionReader(section, 'kubernetes', POSTGRES_PORT)
  const labels = readLabels(reader, 'labels', section['labels'])
  if (Object.keys(labels).length === 0 && reader.problems.length === 0) {
    reader.addProblem(
      'labels',
      'is missing: a map of labels that all pods of the cluster have, such as {application: patroni}',
    )
  }
  const options: KubernetesOptions = {
    namespace: reader.text('namespace') ?? 'default',
    labels,
    scopeLabel: reader.text('scope_label') ?? 'cluster-name',
    role: {
      label: reader.text('role_label') ?? 'role',
      leader: reader.text('leader_label_value') ?? 'primary',
      follower: reader.text('follower_label_value') ?? 'replica',
      standbyLeader: reader.text('standby_leader_label_value') ?? 'primary',
      temporary: reader.text('tmp_role_label'),
      bootstrap: readLabels(reader, 'bootstrap_labels', section['bootstrap_labels']),
    },
    useEndpoints: parseBool(section['use_endpoints']) ?? false,
    podIp: reader.text('pod_ip'),
    ports: readPorts(reader, section['ports']),
    bypassService: parseBool(section['bypass_api_service']) ?? false,
    cacert: reader.text('cacert'),
    context: reader.text('context'),
    retriable: readCodes(reader, section['retriable_http_codes']),
  }
  return reader.problems.length > 0 ? { kind: 'problems', problems: reader.problems } : { kind: 'options', options }
}

function readLabels(reader: SectionReader, key: string, value: Json | undefined): Labels {
  if (!isTruthy(value)) return {}
  if (isObject(value)) return Object.fromEntries(Object.entries(value).map(([name, text]) => [name, textForm(text)]))
  reader.addProblem(key, `${textForm(value)} is not a map of labels`)
  return {}
}

function readPorts(reader: SectionReader, value: Json | undefined): readonly EndpointPort[] {
  const list: readonly Json[] = Array.isArray(value) ? (value as readonly Json[]) : []
  if (isTruthy(value) && !Array.isArray(value)) reader.addProblem('ports', 'is not a list of {name, port}')
  const ports = list.flatMap((item) => {
    const entry = isObject(item) ? item : {}
    const port = entry['port'] === undefined ? POSTGRES_PORT : parseInteger(entry['port'])
    if (!isObject(item) || port === undefined || port < 1 || port > 65_535) {
      reader.addProblem('ports', `${textForm(item)} is not of the form {name: postgresql, port: 5432}`)
      return []
    }
    const optional = (key: 'name' | 'protocol') => (isTruthy(entry[key]) ? { [key]: textForm(entry[key]) } : {})
    return [{ port, ...optional('name'), ...optional('protocol') }]
  })
  return ports.length > 0 ? ports : [{ port: POSTGRES_PORT }]
}

function readCodes(reader: SectionReader, value: Json | undefined): readonly number[] {
  if (!isTruthy(value)) return []
  const items = Array.isArray(value) ? textItems(value) : textForm(value).split(',')
  return items.flatMap((item) => {
    const code = parseInteger(item.trim())
    if (code !== undefined && code >= 400 && code <= 599) return [code]
    reader.addProblem('retriable_http_codes', `'${item}' is not a status between 400 and 599`)
    return []
  })
}
