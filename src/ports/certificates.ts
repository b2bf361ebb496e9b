/** These PEM texts never include a private key. */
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
  /** Maps each file to the expiry of the certificate that the agent last loaded from it, in milliseconds since 1970. */
  readonly expiries: ReadonlyMap<string, number>
  /** @returns the certificates, or the reason why the agent cannot manage them */
  read(): Promise<HostCertificates | string>
  /**
   * Resolves when the member's servers use the new file.
   * @returns the reason for a refusal, or `null` on success
   */
  change(change: CertificateChange, signal: AbortSignal): Promise<string | null>
}
