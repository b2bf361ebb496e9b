import https from 'node:https'
import type { Duplex } from 'node:stream'
import { createSecureContext, type SecureContext } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { failureReason } from './failure.ts'
import type { TlsOutcome, TlsSettings } from './tls.ts'

export interface ClientTlsContext {
  readonly settings: TlsSettings
  readonly secureContext: SecureContext
}

/** Each new connection of this pool reads the TLS files again, because certificates are renewed under the same path. */
export class RenewingAgent extends https.Agent {
  readonly #read: () => TlsOutcome
  #context: ClientTlsContext

  private constructor(options: https.AgentOptions, read: () => TlsOutcome, context: ClientTlsContext) {
    // TLS sessions are not cached, because a resumed session would still use the certificate from before the renewal.
    super({ ...options, maxCachedSessions: 0 })
    this.#read = read
    this.#context = context
  }

  /** @returns the agent, or the reason why the files cannot be used */
  static open(options: https.AgentOptions, read: () => TlsOutcome): RenewingAgent | string {
    const context = tlsContextFor(read(), null)
    return typeof context === 'string' ? context : new RenewingAgent(options, read, context)
  }

  override createConnection(
    ...[options, done]: Parameters<https.Agent['createConnection']>
  ): Duplex | null | undefined {
    const fresh = tlsContextFor(this.#read(), this.#context)
    // Halfway through a certificate renewal the certificate does not fit the key, and then the former pair stays in use.
    if (typeof fresh !== 'string') this.#context = fresh
    const { settings, secureContext } = this.#context
    const secured = { ...options, ...settings, secureContext }
    return super.createConnection(secured, done)
  }
}

/** @returns the context, or the reason why the files cannot be used */
export function tlsContextFor(tls: TlsOutcome, known: ClientTlsContext | null): ClientTlsContext | string {
  if (tls.kind === 'failed') return tls.reason
  const { settings } = tls
  const files = ({ ca, cert, key }: TlsSettings): readonly unknown[] => [ca, cert, key]
  // Unchanged files keep their TLS context, because parsing the CA certificates costs far more than reading them.
  if (known && isDeepStrictEqual(files(settings), files(known.settings))) return known
  try {
    return { settings, secureContext: createSecureContext(settings) }
  } catch (error) {
    return `the TLS files do not fit: ${failureReason(error)}`
  }
}
