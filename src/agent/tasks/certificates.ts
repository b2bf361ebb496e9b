import type { MemberProblems } from '../../cluster/reports/member-problem.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { unfinishedRotation } from '../../config/tls/ca-rotation.ts'
import {
  changeHostCertificates,
  hostTls,
  OTHER_LAYOUT,
  readHostCertificates,
  readOrNull,
} from '../../config/tls/certificate-change.ts'
import {
  type CertificateUse,
  certificateUses,
  type FileTexts,
  judgeCertificates,
  readCertificateFiles,
} from '../../config/tls/certificates.ts'
import { Mutex } from '../../ha/mutex.ts'
import type { CertificateApi, CertificateChange, HostCertificates } from '../../ports/certificates.ts'
import { type Clock, pollUntil } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

interface Parts {
  readonly document: () => JsonObject
  readonly requestReload: () => void
  readonly clock: Clock
  readonly problems: MemberProblems
  readonly log: Log
}

const POLL_MS = 50

/** Checks the certificates as they were at the last reload, because a renewed file does not help until a server has loaded it. */
export class CertificateKeeper implements CertificateApi {
  expiries: ReadonlyMap<string, number> = new Map()
  readonly #parts: Parts
  #loaded: { readonly uses: readonly CertificateUse[]; readonly texts: FileTexts } = { uses: [], texts: new Map() }
  readonly #changes = new Mutex()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Runs at the start and at each reload. It reads the certificate files before `reloadServers` makes the servers read them, so it never checks a
   * newer file than the servers use.
   */
  async load(reloadServers: () => Promise<void>): Promise<void> {
    const uses = certificateUses(this.#parts.document())
    const texts = await readCertificateFiles(uses, readOrNull)
    await reloadServers()
    this.#loaded = { uses, texts }
    this.judge()
  }

  judge(): void {
    const { clock, problems, log } = this.#parts
    const { findings, expiries } = judgeCertificates(this.#loaded.uses, this.#loaded.texts, clock.wallMs())
    this.expiries = expiries
    problems.report('ca_rotation_unfinished', unfinishedRotation(this.#parts.document(), this.#loaded.texts))
    for (const [code, wanted] of [
      ['certificate_unusable', 'error'],
      ['certificate_expires', 'expiry'],
    ] as const) {
      const text = findings.flatMap(({ kind, message }) => (kind === wanted ? [message] : [])).join('; ')
      if (problems.report(code, text || null)) log.warning(`TLS: ${text}`)
    }
  }

  async read(): Promise<HostCertificates | string> {
    const files = hostTls(this.#parts.document())
    return files ? readHostCertificates(files).catch(errorText) : OTHER_LAYOUT
  }

  change(change: CertificateChange, signal: AbortSignal): Promise<string | null> {
    return this.#changes.run(() => this.#change(change, signal)).catch(errorText)
  }

  async #change(change: CertificateChange, signal: AbortSignal): Promise<string | null> {
    const { document, requestReload, clock, log } = this.#parts
    const refusal = await changeHostCertificates(document(), change, clock.wallMs())
    const path = hostTls(document())?.[change.part]
    if (refusal !== null || path === undefined) return refusal ?? OTHER_LAYOUT
    log.info(`Replaced ${path} on request`)
    const written = await readOrNull(path)
    requestReload()
    const isLoaded = await pollUntil(
      clock,
      { everyMs: POLL_MS, signal },
      () => this.#loaded.texts.get(path) === written,
    )
    return isLoaded ? null : `${path} is replaced, but the agent has not reloaded it yet; see its log`
  }
}
