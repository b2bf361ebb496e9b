import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { KEYS } from '../../config/keys/all.ts'
import { Redaction } from '../../report/redaction.ts'

const KNOWN_NAMES = new Set(KEYS.flatMap(({ path }) => path.split('.')))
/**
 * Sections whose keys are named by PostgreSQL or by the user. An unknown key is normal there, so its value is hidden only if the general rules find
 * a secret.
 */
const FREE_FORM_SECTION = /^(parameters(_\w+)?|recovery_conf|loggers)$/
/** Keys that hold the options of programs, or HTTP headers. Their values are always hidden. */
const ALWAYS_HIDDEN = /^(basebackup|initdb|https?_extra_headers)$/

/**
 * Redacts the support bundle of `matriarchctl`. It removes secrets from a member's configuration and from the dynamic one, and then from all texts
 * that the agents have reported.
 */
export class HostRedaction extends Redaction {
  /** A configuration document is being read, for which `entry` applies stricter rules. */
  #isConfiguration = false

  /** Exempts these names from redaction, even if they also occur in a command that is hidden as a secret. The report shows them elsewhere anyway. */
  keepReadable(names: readonly string[]): void {
    for (const name of names) this.known.addPublicName(name)
  }

  override collectSecrets(configuration: JsonObject): void {
    this.#isConfiguration = true
    super.collectSecrets(configuration)
    this.#isConfiguration = false
  }

  configuration(document: JsonObject): Json {
    this.#isConfiguration = true
    const redacted = this.object(document)
    this.#isConfiguration = false
    return redacted
  }

  /**
   * Redacts the entry `name` of the mapping `map`, which is stored under `key`. A replica method or a bootstrap method passes every key of its
   * section to a program, so a text at an unknown key is hidden.
   */
  protected override entry(key: string, map: JsonObject, name: string, value: Json): Json {
    if (!this.#isConfiguration || FREE_FORM_SECTION.test(key)) return super.entry(key, map, name, value)
    const isKnown = KNOWN_NAMES.has(name) && !('command' in map && key !== 'backup')
    const isText = typeof value === 'string' || (Array.isArray(value) && value.some((one) => typeof one === 'string'))
    const isOptions = ALWAYS_HIDDEN.test(name) || (key === 'postgresql' && name === 'rewind')
    return isOptions || (isText && !isKnown) ? this.hide(name, value, true) : super.entry(key, map, name, value)
  }
}
