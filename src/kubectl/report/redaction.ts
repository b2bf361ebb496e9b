// A secret stays out of a report in three ways. Fields in which users write what they like are hidden unless they are known to be
// harmless. Each hidden value, and each value of a Secret, is then replaced wherever else it appears. Last, all text loses what looks
// like a secret. So `learn` must have seen every object before the first call of `object` or `text`.
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { mapAt, textAt } from '../../operator/core/fields.ts'
import { plainText } from '../../operator/core/manifest/reader.ts'
import { isSecretName, KnownValues, STARS } from './secret-text.ts'

const anyOf = (...names: readonly RegExp[]): RegExp => new RegExp(`^(${names.map(({ source }) => source).join('|')})$`)

/** Support needs these variables, which hold names, numbers or configuration. The configuration is redacted like any other. */
const OPEN_VARIABLE = anyOf(
  /SCOPE|HOME|CLUSTER_NAME(_LABEL)?|ADD_IMAGE_DEFAULTS|(SPILO|PATRONI)_CONFIGURATION/,
  /PG(ROOT|_?VERSION|PORT|DATABASE|SSLMODE|USER(_\w+)?)|(POSTGRES|POOLER|DATA_SOURCE)_USER|PATRONI_RESTAPI_USERNAME/,
  /DCS_ENABLE_KUBERNETES_API|KUBERNETES_(USE_CONFIGMAPS|\w*LABELS?)|POOLER_(PARAMETERS|MEMBERS|ROLE|MODE|MAX_DB_CONNECTIONS)/,
  /(CLONE_|STANDBY_)?(AWS|WAL[EG]?|(LOGICAL_)?BACKUP)_\w*(BUCKET|REGION|ENDPOINT|PREFIX|SUFFIX|PROVIDER|SCHEDULE|TOOL)/,
  /(SSL|PATRONI|POOLER)_\w*(SSLMODE|SSLROOTCERT|FILE)/,
  /WATCHED_NAMESPACE|CONFIG_MAP_NAME|CONTROLLER_ID|OPERATOR_LISTEN/,
)
/** The annotations of Kubernetes and of the operator stay readable, and so do the agents' DCS keys. */
const OPEN_ANNOTATION = anyOf(
  /([\w.-]+\.)?(kubernetes\.io|k8s\.io|(operator\.)?matriarch|acid\.zalan\.do)\/.*/,
  /status|config|initialize|history|leader|acquireTime|renewTime|ttl|transitions|optime|(retain_|logical_)?slots/,
  /failsafe|sync_standby|quorum|member|scheduled_at|shutdown_lsn|last_leader|holder|rewritten_after|\w+_failover_at/,
)
/** Shell commands, arguments and the options of volume drivers are hidden whole, because a secret in them cannot be recognized. */
const FREE_FORM = /^(args|command|httpHeaders|volumeAttributes|options|callbacks|pam_configuration)$|_(command|cmd)$/
/** The first holds a copy of the whole object, and the second only bookkeeping. */
const DROPPED = ['kubectl.kubernetes.io/last-applied-configuration', 'managedFields']
/** An extension's parameter stays readable only if its value has this form, which cannot be a secret. */
const AMOUNT = /^(on|off|true|false|all|top|none|-?[\d.]{1,7}\s?[a-zA-Z]{0,3})$/

/** Removes secrets from Kubernetes objects and logs, so that they can be sent to others. */
export class Redaction {
  readonly #known = new KnownValues()
  #isWriting = false

  learn(object: JsonObject): void {
    for (const key of ['name', 'namespace']) this.#known.addOpen(textAt(object, 'metadata', key))
    this.#whole(object)
  }

  /** Learns the values of a ConfigMap that pods take variables from. */
  learnVariables(map: JsonObject): void {
    for (const [name, value] of Object.entries(mapAt(map, 'data'))) this.#variable(name, value)
  }

  object(object: JsonObject): Json {
    this.#isWriting = true
    return this.#whole(object)
  }

  text(text: string): string {
    return this.#known.scrub(text)
  }

  #whole(object: JsonObject): Json {
    if (object['kind'] !== 'Secret') return this.#value('', object)
    const data = Object.entries(mapAt(object, 'data'))
    for (const [key, value] of this.#isWriting ? [] : data) {
      const text = Buffer.from(textAt(value), 'base64').toString()
      if (OPEN_VARIABLE.test(key)) this.#value(key, text)
      else if (!['username', 'host', 'port', 'database'].includes(key)) this.#known.addSecret(text)
    }
    const { name = '', namespace = '', creationTimestamp = '' } = mapAt(object, 'metadata')
    return { kind: 'Secret', metadata: { name, namespace, creationTimestamp }, keys: data.map(([key]) => key) }
  }

  #value(key: string, value: Json): Json {
    if (FREE_FORM.test(key)) return this.#hide(key, value)
    if (Array.isArray(value)) return (value as readonly Json[]).map((one) => this.#value(key, one))
    if (isObject(value)) return this.#map(key, value)
    if (isSecretName(key)) return this.#hide(key, value)
    if (typeof value !== 'string') return value
    const document = /^\s*[[{]/.test(value) ? parseJson(value) : undefined
    if (typeof document === 'object' && document !== null) return JSON.stringify(this.#value(key, document))
    // These settings and variables hold YAML or `key:value` pairs. They are hidden whole, because their fields cannot be told apart here.
    const isConfiguration = /^(sidecars|custom_\w+_annotations|pod_service_account_definition|\w+_CONFIGURATION)$/.test(
      key,
    )
    if (isConfiguration) return this.#hide(key, value)
    return this.#isWriting ? this.text(value) : value
  }

  #map(key: string, map: JsonObject): JsonObject {
    const entry = (name: string, value: Json): Json => {
      if (key === 'env' && name === 'value') return this.#variable(textAt(map, 'name'), value)
      if (/annotations$/i.test(key) && !OPEN_ANNOTATION.test(name)) return this.#hide(name, value)
      const isOfExtension = key === 'parameters' && name.includes('.') && typeof value === 'string'
      return isOfExtension && !AMOUNT.test(value) ? this.#hide(name, value) : this.#value(name, value)
    }
    const entries = Object.entries(map).map(([name, value]) => [name, entry(name, value)] as const)
    return Object.fromEntries(entries.filter(([name]) => !DROPPED.includes(name)))
  }

  #variable(name: string, value: Json): Json {
    return OPEN_VARIABLE.test(name) ? this.#value(name, value) : this.#hide(name, value)
  }

  /** Keeps the shape, so that a reader sees what was set. */
  #hide(name: string, value: Json): Json {
    if (Array.isArray(value)) return (value as readonly Json[]).map((one) => this.#hide(name, one))
    if (isObject(value))
      return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, this.#hide(key, one)]))
    if (value === null || typeof value === 'boolean' || value === '') return value
    if (this.#isWriting) return STARS
    const text = plainText(value)
    if (isSecretName(name)) this.#known.addSecret(text)
    else this.#known.addDoubtful(text)
    return STARS
  }
}
