/** PEM texts. No key is among them. */
export interface HostCertificates {
  readonly certificate: string
  /** The CAs that the host trusts. */
  readonly authorities: string
}

export interface CertificateChange {
  readonly part: keyof HostCertificates
  readonly pem: string
}

/** The TLS certificates of this member. */
export interface CertificateApi {
  /** By file, as the agent last loaded it: when it expires, in milliseconds since 1970. */
  readonly expiries: ReadonlyMap<string, number>
  /** @returns a text where they cannot be managed: the reason */
  read(): Promise<HostCertificates | string>
  /** Resolves when the member's servers use the new file. @returns the reason for a refusal; `null`: it is done */
  change(change: CertificateChange, signal: AbortSignal): Promise<string | null>
}
