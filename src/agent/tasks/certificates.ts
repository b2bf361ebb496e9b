import { resolve } from 'node:path'
import type { MemberProblems } from '../../cluster/reports/member-problem.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { at, flagAt, textAt } from '../../config/document-path.ts'
import { unfinishedRotation } from '../../config/tls/ca-rotation.ts'
import {
  changeHostCertificates,
  hostTls,
  readHostCertificates,
  UNSUPPORTED_TLS_LAYOUT,
} from '../../config/tls/certificate-change.ts'
import {
  type CertificateUse,
  type CertificateVerdict,
  certificateUses,
  type FileTexts,
  judgeCertificates,
  POSTGRES_SETTING,
  readCertificateFiles,
} from '../../config/tls/certificates.ts'
import { judgeTrustFiles, type TrustFile, trustFiles } from '../../config/tls/other-certificates.ts'
import { readText } from '../../files/read.ts'
import { Mutex } from '../../ha/mutex.ts'
import type { CertificateApi, CertificateChange, HostCertificates } from '../../ports/certificates.ts'
import { type Clock, pollUntil } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Job, TaskOutcome } from '../../ports/scheduler.ts'
import type { LocalPostgres } from '../../postgres/postgres.ts'

interface Parts {
  readonly document: () => JsonObject
  readonly server: Pick<LocalPostgres['ports'], 'postgres' | 'sql'>
  readonly requestReload: () => void
  readonly clock: Clock
  readonly problems: MemberProblems
  readonly log: Log
}

const POLL_MS = 50
const TLS_SETTINGS = `SELECT pg_catalog.json_object_agg(name, pg_catalog.current_setting(name)) AS settings
FROM pg_catalog.unnest(ARRAY['ssl', 'ssl_cert_file', 'ssl_key_file', 'ssl_ca_file']) name`

/** Some certificates, with the content that their files had when they were read. */
interface Snapshot {
  /** Those that servers present. */
  readonly uses: readonly CertificateUse[]
  /** The other files, such as CAs. */
  readonly trusted: readonly TrustFile[]
  readonly texts: FileTexts
}

const NOTHING: Snapshot = { uses: [], trusted: [], texts: new Map() }

const isPostgresCertificate = ({ setting }: CertificateUse): boolean => setting === POSTGRES_SETTING

async function snapshotOf(uses: readonly CertificateUse[], trusted: readonly TrustFile[]): Promise<Snapshot> {
  const texts = new Map(await readCertificateFiles(uses, readText))
  for (const { file } of trusted) {
    const text = texts.get(file) ?? (await readText(file))
    if (text !== null) texts.set(file, text)
  }
  return { uses, trusted, texts }
}

/**
 * Reports TLS certificates that expire soon or cannot be used, and replaces this host's certificate files on request. It checks the files as they
 * were at the last reload, because a renewed file does not help until a server has loaded it. The paths of PostgreSQL's certificates are queried from
 * the server, because any of its configuration files may set them.
 */
export class CertificateKeeper implements CertificateApi {
  /** The earliest expiry date in each file. */
  expiries: ReadonlyMap<string, number> = new Map()
  readonly #parts: Parts
  /** The files that the agent's configuration names, as they were at the last reload. */
  #configuredFiles = NOTHING
  /** The files that PostgreSQL's settings name; `null` until the server has been asked. */
  #serverFiles: (Snapshot & { readonly configVersion: string }) | null = null
  /** The files that need no reload, and so are read again for each check. */
  #filesWithoutReload = NOTHING
  readonly #changes = new Mutex()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Runs at the start and at each reload. It reads the certificate files before `reloadServers` makes the servers read them, so it never checks a
   * newer file than the servers use.
   */
  async load(reloadServers: () => Promise<void>): Promise<void> {
    const document = this.#parts.document()
    const trusted = trustFiles(document)
    const loaded = await snapshotOf(
      certificateUses(document),
      trusted.filter(({ needsReload }) => needsReload),
    )
    await reloadServers()
    this.#configuredFiles = loaded
    // If the agent's configuration names PostgreSQL's certificate, that is more recent than the server's last answer.
    if (loaded.uses.some(isPostgresCertificate)) this.#serverFiles = null
    await this.#rereadFilesWithoutReload()
    this.#reportProblems()
  }

  /** The background task. It also runs whenever its `key` changes, that is after each start or reload of PostgreSQL. */
  readonly job: Job = { key: () => this.#serverConfigVersion() ?? 'no server', run: (signal) => this.#check(signal) }

  /** Returns a value that changes with each start or reload of PostgreSQL, or `null` if the server cannot be asked. */
  #serverConfigVersion(): string | null {
    const { postgres, sql } = this.#parts.server
    if (postgres.state !== 'running' || !sql.heartbeat.isOpen) return null
    return `${postgres.current()?.pid} ${sql.lastObserved?.configurationLoadedAt}`
  }

  async #check(signal: AbortSignal): Promise<TaskOutcome> {
    const configVersion = this.#serverConfigVersion()
    if (configVersion !== null && configVersion !== this.#serverFiles?.configVersion)
      await this.#askServer(configVersion, signal)
    await this.#rereadFilesWithoutReload()
    this.#reportProblems()
    return {}
  }

  async #askServer(configVersion: string, signal: AbortSignal): Promise<void> {
    const outcome = await this.#parts.server.sql.query(TLS_SETTINGS, [], signal)
    const parameters = outcome.kind === 'rows' ? (outcome.rows[0]?.['settings'] as Json) : null
    const section = at(this.#parts.document(), ['postgresql'])
    if (!isObject(parameters) || !isObject(section)) return
    const authority = flagAt(parameters, ['ssl']) ? textAt(parameters, ['ssl_ca_file']) : ''
    const file = resolve(textAt(section, ['data_dir']), authority)
    const trusted = authority === '' ? [] : [{ setting: 'ssl_ca_file', file, isAuthority: true, needsReload: true }]
    this.#serverFiles = {
      ...(await snapshotOf(certificateUses({ postgresql: { ...section, parameters } }), trusted)),
      configVersion,
    }
  }

  async #rereadFilesWithoutReload(): Promise<void> {
    this.#filesWithoutReload = await snapshotOf(
      [],
      trustFiles(this.#parts.document()).filter(({ needsReload }) => !needsReload),
    )
  }

  #reportProblems(): void {
    const { clock, problems, log } = this.#parts
    // Once the server has named its certificate, that replaces the one in the agent's configuration.
    const configured = {
      ...this.#configuredFiles,
      uses: this.#configuredFiles.uses.filter((use) => !(this.#serverFiles && isPostgresCertificate(use))),
    }
    const verdicts = [configured, this.#serverFiles ?? NOTHING, this.#filesWithoutReload].flatMap(
      ({ uses, trusted, texts }): readonly CertificateVerdict[] => [
        judgeCertificates(uses, texts, clock.wallMs()),
        judgeTrustFiles(trusted, texts, clock.wallMs()),
      ],
    )
    // Of several dates for one file, the earliest comes last and stays in the map.
    this.expiries = new Map(verdicts.flatMap(({ expiries }) => [...expiries]).sort(([, a], [, b]) => b - a))
    problems.report('ca_rotation_unfinished', unfinishedRotation(this.#parts.document(), this.#configuredFiles.texts))
    const messagesOf = (wanted: string): readonly string[] =>
      verdicts.flatMap(({ findings }) => findings.flatMap(({ kind, message }) => (kind === wanted ? [message] : [])))
    const errors = messagesOf('error')
    for (const [code, messages] of [
      ['certificate_unusable', errors],
      ['certificate_expires', messagesOf('expiry').filter((message) => !errors.includes(message))],
    ] as const) {
      const faults = [...new Set(messages)]
      problems.report(code, faults.length === 0 ? null : { faults }, (text) => log.warning(`TLS: ${text}`))
    }
  }

  async read(): Promise<HostCertificates | string> {
    const files = hostTls(this.#parts.document())
    return files ? readHostCertificates(files).catch(errorText) : UNSUPPORTED_TLS_LAYOUT
  }

  change(change: CertificateChange, signal: AbortSignal): Promise<string | null> {
    return this.#changes.run(() => this.#change(change, signal)).catch(errorText)
  }

  /** Replaces the file, and waits until the agent has reloaded it. Returns why that failed, or `null`. */
  async #change(change: CertificateChange, signal: AbortSignal): Promise<string | null> {
    const { document, requestReload, clock, log } = this.#parts
    const refusal = await changeHostCertificates(document(), change, clock.wallMs())
    const path = hostTls(document())?.[change.part]
    if (refusal !== null || path === undefined) return refusal ?? UNSUPPORTED_TLS_LAYOUT
    log.info(`Replaced ${path} on request`)
    const written = await readText(path)
    requestReload()
    const isLoaded = await pollUntil(
      clock,
      { everyMs: POLL_MS, signal },
      () => this.#configuredFiles.texts.get(path) === written,
    )
    return isLoaded ? null : `${path} is replaced, but the agent has not reloaded it yet; see its log`
  }
}
