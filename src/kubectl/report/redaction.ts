// The redaction of the support bundle of `kubectl matriarch report`. The base class walks each document twice with the same methods: first to learn
// the secrets, and then (`isWriting`) to mask them. The overrides here add Kubernetes' rules for a whole object, for any value, for a map, for one
// entry of a map, and for a string (`leaf`).

import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { asMap } from '../../operator/core/kinds/field.ts'
import { nameOf, namespaceOf, secretData } from '../../operator/core/kubernetes.ts'
import { Redaction } from '../../report/redaction.ts'

const anyOf = (...names: readonly RegExp[]): RegExp => new RegExp(`^(${names.map(({ source }) => source).join('|')})$`)

/**
 * The values of these variables stay readable, because support needs them and they hold only names, numbers or configuration. Secrets inside
 * `SPILO_CONFIGURATION` and `PATRONI_CONFIGURATION` are still redacted.
 */
const READABLE_VARIABLE = anyOf(
  /SCOPE|HOME|CLUSTER_NAME(_LABEL)?|ADD_IMAGE_DEFAULTS|(SPILO|PATRONI)_CONFIGURATION/,
  /PG(ROOT|_?VERSION|PORT|DATABASE|SSLMODE|USER(_\w+)?)|(POSTGRES|POOLER|DATA_SOURCE)_USER|PATRONI_RESTAPI_USERNAME/,
  /DCS_ENABLE_KUBERNETES_API|KUBERNETES_(USE_CONFIGMAPS|\w*LABELS?)|POOLER_(PARAMETERS|MEMBERS|ROLE|MODE|MAX_DB_CONNECTIONS)/,
  /(CLONE_|STANDBY_)?(AWS|WAL[EG]?|(LOGICAL_)?BACKUP)_\w*(BUCKET|REGION|ENDPOINT|PREFIX|SUFFIX|PROVIDER|SCHEDULE|TOOL)/,
  /(SSL|PATRONI|POOLER)_\w*(SSLMODE|SSLROOTCERT|FILE)/,
  /WATCHED_NAMESPACE|CONFIG_MAP_NAME|CONTROLLER_ID|OPERATOR_LISTEN/,
)
/** The annotations of Kubernetes and of the operator stay readable, and so do the agents' DCS keys. */
const READABLE_ANNOTATION = anyOf(
  /([\w.-]+\.)?(kubernetes\.io|k8s\.io|(operator\.)?matriarch|acid\.zalan\.do)\/.*/,
  /status|config|initialize|history|leader|acquireTime|renewTime|ttl|transitions|optime|(retain_|logical_)?slots/,
  /failsafe|sync_standby|quorum|member|scheduled_at|shutdown_lsn|last_leader|holder|rewritten_after|\w+_failover_at/,
)
/** Headers and the options of volume drivers are hidden whole, because a secret in them cannot be recognized. */
const FREE_FORM = /^(httpHeaders|volumeAttributes|pam_configuration)$/
/** These settings and variables hold YAML or `key:value` pairs. They are hidden whole, because their fields cannot be told apart here. */
const CONFIGURATION = /^(sidecars|custom_\w+_annotations|pod_service_account_definition|\w+_CONFIGURATION)$/
/** These fields are left out of the report: the first holds a copy of the whole object, and the second only bookkeeping. */
const DROPPED = ['kubectl.kubernetes.io/last-applied-configuration', 'managedFields']

/**
 * Removes secrets from Kubernetes objects and logs. The report shows only a Secret's name and keys, and each of its values is replaced wherever it
 * appears.
 */
export class KubernetesRedaction extends Redaction {
  override collectSecrets(object: JsonObject): void {
    for (const name of [nameOf(object), namespaceOf(object)]) this.known.addPublicName(name)
    super.collectSecrets(object)
  }

  /** Remembers the values of a ConfigMap from which pods take variables, so that they can be masked in the rest of the report. */
  learnVariables(map: JsonObject): void {
    for (const [name, value] of Object.entries(asMap(map['data']))) this.#variable(name, value)
  }

  protected override whole(object: JsonObject): Json {
    if (object['kind'] !== 'Secret') return super.whole(object)
    const data = Object.entries(secretData(object))
    // In the first walk, each value of a Secret is learned as a secret, except for a few harmless keys. The value of a readable variable is only
    // searched for secrets inside it.
    for (const [key, text] of this.isWriting ? [] : data) {
      if (READABLE_VARIABLE.test(key)) this.value(key, text)
      else if (!['username', 'host', 'port', 'database'].includes(key)) this.known.addSecret(text)
    }
    const { name = '', namespace = '', creationTimestamp = '' } = asMap(object['metadata'])
    return { kind: 'Secret', metadata: { name, namespace, creationTimestamp }, keys: data.map(([key]) => key) }
  }

  protected override value(key: string, value: Json): Json {
    return FREE_FORM.test(key) ? this.hide(key, value) : super.value(key, value)
  }

  protected override map(key: string, map: JsonObject): JsonObject {
    return Object.fromEntries(Object.entries(super.map(key, map)).filter(([name]) => !DROPPED.includes(name)))
  }

  /**
   * `key` is the name of the map, and `name` that of the entry. A variable in `env` is judged by its own name, which is another entry of that map.
   */
  protected override entry(key: string, map: JsonObject, name: string, value: Json): Json {
    if (key === 'env' && name === 'value') return this.#variable(textForm(map['name']), value)
    if (/annotations$/i.test(key) && !READABLE_ANNOTATION.test(name)) return this.hide(name, value)
    return super.entry(key, map, name, value)
  }

  protected override leaf(key: string, text: string): Json {
    return CONFIGURATION.test(key) ? this.hide(key, text) : super.leaf(key, text)
  }

  #variable(name: string, value: Json): Json {
    return READABLE_VARIABLE.test(name) ? this.value(name, value) : this.hide(name, value)
  }
}
