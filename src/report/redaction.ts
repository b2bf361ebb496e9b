// Secrets are kept out of a support bundle in three steps. First, fields with free text are hidden unless they are known to be harmless. Second, each
// hidden value is masked wherever else it appears. Third, anything that looks like a secret is masked in all text. Because of the second step,
// `collectSecrets` must have seen every document before the first call of `object` or `text`.
import { isObject, type Json, type JsonObject, parseJson } from '../cluster/text/json.ts'
import { isSecretName, KnownValues, STARS } from './secret-text.ts'

/** Shell commands, arguments and options are hidden whole, because a secret in them cannot be recognized. */
const FREE_FORM = /^(args|command|options|callbacks|pre_promote|before_stop|post_(init|bootstrap))$|_(command|cmd)$/
/** An extension's parameter stays readable only if its value has this form, which cannot be a secret. */
const AMOUNT = /^(on|off|true|false|all|top|none|-?[\d.]{1,7}\s?[a-zA-Z]{0,3})$/

/** Removes secrets from documents and logs, so that they can be sent to others. Each kind of report adds the fields that only it has. */
export class Redaction {
  protected readonly known = new KnownValues()
  /** False while `collectSecrets` collects the secrets, and true from the first call of `object`. Both passes walk a document with the same methods. */
  protected isWriting = false

  /** The first pass: collects the secrets of a document. */
  collectSecrets(object: JsonObject): void {
    this.whole(object)
  }

  /** The second pass: returns the document without its secrets. */
  object(object: JsonObject): Json {
    this.isWriting = true
    return this.whole(object)
  }

  /** Masks the collected secrets in a text, and anything else that looks like one. */
  text(text: string): string {
    return this.known.scrub(text)
  }

  /** Walks a whole document, in either pass. */
  protected whole(object: JsonObject): Json {
    return this.value('', object)
  }

  /** Redacts the value of the field `key`. A string that holds JSON is redacted as a document. */
  protected value(key: string, value: Json): Json {
    if (FREE_FORM.test(key)) return this.hide(key, value, true)
    if (Array.isArray(value)) return (value as readonly Json[]).map((one) => this.value(key, one))
    if (isObject(value)) return this.map(key, value)
    if (isSecretName(key)) return this.hide(key, value)
    if (typeof value !== 'string') return value
    const document = /^\s*[[{]/.test(value) ? parseJson(value) : undefined
    if (typeof document === 'object' && document !== null) return JSON.stringify(this.value(key, document))
    return this.leaf(key, value)
  }

  protected map(key: string, map: JsonObject): JsonObject {
    return Object.fromEntries(Object.entries(map).map(([name, value]) => [name, this.entry(key, map, name, value)]))
  }

  /** Redacts the field `name` of the map at `key`. */
  protected entry(key: string, _map: JsonObject, name: string, value: Json): Json {
    // A PostgreSQL parameter with a dot in its name belongs to an extension, which may keep a secret in it.
    const isOfExtension = /^parameters(_|$)/.test(key) && name.includes('.') && typeof value === 'string'
    return isOfExtension && !AMOUNT.test(value) ? this.hide(name, value) : this.value(name, value)
  }

  /**
   * Handles an ordinary string. The first pass collects the secrets that it marks as such, as in `password=…`, and the second masks all known ones.
   */
  protected leaf(_key: string, text: string): Json {
    if (this.isWriting) return this.text(text)
    this.known.addLabelledSecrets(text)
    return text
  }

  /**
   * Hides a value, but keeps its keys and lists, so that a reader sees what was set. The first pass also records the hidden text, as a secret, a
   * command or a possible secret, so that it can be masked elsewhere.
   */
  protected hide(name: string, value: Json, isCommand = false): Json {
    if (Array.isArray(value)) return (value as readonly Json[]).map((one) => this.hide(name, one, isCommand))
    if (isObject(value))
      return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, this.hide(key, one, isCommand)]))
    if (value === null || typeof value === 'boolean' || value === '') return value
    if (this.isWriting) return STARS
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    if (isSecretName(name)) this.known.addSecret(text)
    else if (isCommand) this.known.addCommand(text)
    else this.known.addPossibleSecret(text)
    return STARS
  }
}
