/**
 * Removes secrets from the free text of a support bundle, such as logs and error messages, where no key says what is secret. It masks the values that
 * are known from the configuration, and whatever looks like a secret.
 */

import { isObject, type Json, parseJson } from '../cluster/text/json.ts'
import { withoutPasswords } from '../cluster/text/without-passwords.ts'

export const STARS = '***'

const SECRET_WORD =
  'pass(?:word|wd|phrase)|secret|token|credential|(?:api|access|private|account)[-_]?key|[-_.]key|_pass|pwd'
const SECRET_NAME = new RegExp(`${SECRET_WORD}|authorization|^auth(?:_data)?$`, 'i')
/** These fields look secret by their names, but hold only names of Secrets, paths or switches. */
const HARMLESS_NAME =
  /secret_?name(space)?$|_template$|rotation|^password_encryption$|^enable_|pull_secrets$|_(topology|name|date)_key$|(file|_path)$/i

export const isSecretName = (name: string): boolean => SECRET_NAME.test(name) && !HARMLESS_NAME.test(name)

/** Captures the value in `password=...` and the like, quoted or not, and the password in a URL. */
const LABELLED_SECRET = new RegExp(
  `(?:${SECRET_WORD})s?\\s{0,8}=\\s{0,8}(?:'([^']+)'|"([^"]+)"|([^\\s&]+))|://[^\\s:/@]*:([^\\s/]+)@`,
  'gi',
)

/** A value of at least this length is masked wherever it occurs. A shorter one is masked only as a whole word, and only if it is a known secret. */
const SUBSTRING_MIN_LENGTH = 8
const NOT_A_SECRET = /^(true|false|on|off|yes|no|\d{0,3})$/i

type Forms = Readonly<Record<'keywords' | 'others', readonly string[]>>

/**
 * Holds the values that must appear in no text, and removes them in all forms in which programs print them: plain, quoted, URL-encoded and base64.
 */
export class KnownValues {
  readonly #secrets = new Set<string>()
  readonly #possibleSecrets = new Set<string>()
  readonly #publicNames = new Set(['postgres', 'postgresql', 'matriarch', 'operator', 'localhost'])
  /** It caches `#allForms`, and is `null` after an addition. */
  #forms: Forms | null = null

  /** Adds a password, or a file that holds several. */
  addSecret(value: string): void {
    this.#forms = null
    if (!NOT_A_SECRET.test(value.trim())) this.#secrets.add(value.trim())
    this.#addParts(value)
  }

  /** Adds a value that may be a secret. Short ones, such as `s3` or `debug`, are skipped, because masking them would make the logs unreadable. */
  addPossibleSecret(value: string): void {
    this.#forms = null
    if (value.length >= SUBSTRING_MIN_LENGTH) this.#possibleSecrets.add(value)
    this.#addParts(value)
  }

  /**
   * Adds a command line with its parts, because an error may quote it with the placeholders filled in, or quote one argument. A word of only
   * lower-case letters counts as a program or an option, and a word of digits and dots as an address; both stay readable.
   */
  addCommand(command: string): void {
    const words = command.split(/[\s"'=:@&?/]+/).filter((word) => !/^[-a-z_.%]*$|^\d+\.[\d.]+$/.test(word))
    for (const part of [command, ...command.split(/%[a-z]/), ...words]) this.addPossibleSecret(part.trim())
    this.addLabelledSecrets(command)
  }

  /** Adds the passwords in a text that otherwise stays readable, such as a connection string, a URL or an access rule. */
  addLabelledSecrets(text: string): void {
    for (const [, ...values] of text.slice(0, RECORD_MAX).matchAll(LABELLED_SECRET))
      this.addSecret(values.find((one) => one !== undefined) ?? '')
  }

  /**
   * Adds a name that the report shows anyway, so that it is not masked as a possible secret. A known secret of the same value is still masked. For
   * example, the cluster's name stays readable even if a hidden variable has the same value.
   */
  addPublicName(name: string): void {
    this.#forms = null
    this.#publicNames.add(name)
  }

  /**
   * Returns the text without the known values, and without anything that looks like a secret: what follows `password=` or `PASSWORD '`, credentials
   * in URLs, tokens and private keys.
   */
  scrub(text: string): string {
    this.#forms ??= this.#allForms()
    // A log record is a line with the indented lines that follow it, because PostgreSQL indents the further lines of a statement.
    const records = this.#forms.others.reduce(masked, text.replace(PRIVATE_KEY, STARS)).split(/\n(?![ \t])/)
    return this.#forms.keywords.reduce(masked, records.map(withoutLikelySecrets).join('\n'))
  }

  /** A program may print one field of a file, or the password of a URL, without the rest. */
  #addParts(value: string): void {
    const document = /^\s*[[{]/.test(value) ? parseJson(value) : undefined
    if (typeof document === 'object') for (const leaf of textsIn(document)) this.addPossibleSecret(leaf)
    for (const line of value.split('\n').map((one) => one.trim())) {
      // The line may be `key = "value"` or `"key": "value",`.
      const field = line.replace(/^[^=:]*[=:]\s*/, '').replace(/^["']|["']?,?$/g, '')
      const password = /:\/\/[^\s:/@]*:([^\s/]+)@/.exec(line)?.[1] ?? ''
      for (const part of [line, field, password])
        if (part.length >= SUBSTRING_MIN_LENGTH) this.#possibleSecrets.add(part)
    }
  }

  /**
   * Returns the texts to mask, the longest first, since one may contain another. A secret that is itself a keyword, such as `password`, is masked
   * last. The patterns that find other secrets have to see that word first.
   */
  #allForms(): Forms {
    const values = [...this.#secrets, ...[...this.#possibleSecrets].filter((one) => !this.#publicNames.has(one))]
    const forms = [...new Set(values.flatMap(formsOf))].toSorted((a, b) => b.length - a.length)
    const isKeyword = (form: string): boolean => /^[-\w]+$/.test(form) && SECRET_NAME.test(form)
    return { others: forms.filter((one) => !isKeyword(one)), keywords: forms.filter(isKeyword) }
  }
}

function textsIn(value: Json): readonly string[] {
  if (typeof value === 'string') return [value]
  return Array.isArray(value) || isObject(value) ? (Object.values(value) as readonly Json[]).flatMap(textsIn) : []
}

function formsOf(value: string): readonly string[] {
  const bytes = Buffer.from(value)
  const quoted = [JSON.stringify(value).slice(1, -1), value.replaceAll("'", "''"), value.replaceAll('"', '""')]
  return [value, ...quoted, encodeURIComponent(bytes.toString()), bytes.toString('base64').replace(/=+$/, '')]
}

function masked(text: string, value: string): string {
  if (!text.includes(value)) return text
  if (value.length >= SUBSTRING_MIN_LENGTH) return text.replaceAll(value, STARS)
  const literal = value.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
  return text.replace(new RegExp(`(?<![a-zA-Z0-9])${literal}(?![a-zA-Z0-9])`, 'g'), STARS)
}

/** Longer log records are cut, so that the time for matching the patterns stays linear in the length of a log. */
const RECORD_MAX = 8192
const PRIVATE_KEY = /-----BEGIN [A-Z ]{0,30}PRIVATE KEY-----[^]{0,16384}?(?:-----END [A-Z ]{0,30}PRIVATE KEY-----|$)/g
/**
 * Matches the text that precedes a secret. The whole rest of the log record is masked, because the end of a value cannot be found through several
 * layers of quoting.
 */
const BEFORE_SECRET = new RegExp(
  [
    `(?:${SECRET_WORD}|authorization|signature|\\bsig)(?:s|_\\w{1,30})?[\\\\"']{0,4}\\s{0,8}[=:]`,
    `--[-\\w]{0,30}(?:${SECRET_WORD})\\s`,
    `(?:password|secret|_key)\\s{1,64}(?:to\\s{1,8})?(?:E|U&)?(?=\\\\?')`,
    '\\bbearer\\s',
    '\\bcommand was:',
    '\\s(?:-u|--user)[ =][^\\s:]{1,64}:',
  ].join('|'),
  'i',
)
/** Matches SCRAM and MD5 password hashes, JSON Web Tokens and AWS access key IDs. */
const CREDENTIAL = /SCRAM-SHA-256\$[\w+/=:$]+|\bmd5[\da-f]{32}\b|\beyJ[-\w]{8,}\.[-\w.]+|\bA[KS]IA[A-Z\d]{16}\b/g

function withoutLikelySecrets(record: string): string {
  // The word at the cut is dropped too, because it may be the beginning of a secret.
  const cut = record.length > RECORD_MAX ? `${record.slice(0, RECORD_MAX).replace(/(?<=^|\s)\S*$/, '')}...` : record
  const text = withoutPasswords(cut)
    .replace(/:\/\/[^\s/]+@/g, `://${STARS}@`)
    .replace(CREDENTIAL, STARS)
  const found = BEFORE_SECRET.exec(text)
  return found ? `${text.slice(0, found.index + found[0].length)}${STARS}` : text
}
