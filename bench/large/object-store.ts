import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HttpRelay } from '../../test/harness/http-relay.ts'
import type { Member } from '../../test/harness/member.ts'
import { asUser, serverUser } from '../../test/harness/server-user.ts'
import { Authority } from '../../test/support/certificates.ts'
import { BUCKET, S3_KEYS, S3Server } from '../../test/support/s3.ts'

export const REQUEST_MS = 30
/** Of pgBackRest by hand. */
export const PROCESSES = 4
/** The prefix of the cluster's own repository. */
export const REPOSITORY = '/cluster'

/** SeaweedFS behind a relay that delays and counts the requests. */
export class ObjectStore {
  readonly relay: HttpRelay
  readonly #server: S3Server
  readonly #address: string
  readonly #caFile: string

  private constructor(server: S3Server, relay: HttpRelay, address: string, caFile: string) {
    this.#server = server
    this.relay = relay
    this.#address = address
    this.#caFile = caFile
  }

  /** @param address of this machine, as the members' hosts see it */
  static async start(folder: string, address: string): Promise<ObjectStore> {
    const authority = new Authority()
    try {
      // Without a DNS name, pgBackRest compares the address with the common name.
      const certificate = authority.signed(address, { extensions: `subjectAltName=IP:${address},DNS:${address}` })
      const caFile = join(folder, 's3.crt')
      writeFileSync(caFile, authority.own.cert, { flag: 'wx' })
      const server = await S3Server.start(join(folder, 's3'), certificate)
      const relay = await HttpRelay.start(
        { port: server.httpPort },
        { host: address, tls: certificate, delayMs: REQUEST_MS },
      )
      return new ObjectStore(server, relay, address, caFile)
    } finally {
      authority.remove()
    }
  }

  /** The arguments and the variables of `matriarchctl backups`. */
  get setup(): { readonly words: readonly string[]; readonly env: Readonly<Record<string, string>> } {
    const endpoint = `https://${this.#address}:${this.relay.port}`
    return {
      words: ['--setup', `s3://${BUCKET}${REPOSITORY}`, '--s3-endpoint', endpoint, '--s3-ca-file', this.#caFile],
      env: { AWS_ACCESS_KEY_ID: S3_KEYS.id, AWS_SECRET_ACCESS_KEY: S3_KEYS.secret },
    }
  }

  /** Configures pgBackRest as a DBA would for speed, with a spool of its own. @returns its command */
  pgBackRest(member: Member, stanza: string, repository: string, dataDir = member.dataDir): readonly string[] {
    const folder = join(member.folder, `by-hand-${Math.round(performance.now())}`)
    const file = join(folder, 'pgbackrest.conf')
    const text = `[global]
repo1-type=s3
repo1-path=${repository}
repo1-s3-bucket=${BUCKET}
repo1-s3-region=us-east-1
repo1-s3-endpoint=${this.#address}
repo1-s3-uri-style=path
repo1-s3-key=${S3_KEYS.id}
repo1-s3-key-secret=${S3_KEYS.secret}
repo1-storage-port=${this.relay.port}
repo1-storage-ca-file=${this.#caFile}
repo1-bundle=y
repo1-retention-full=4
compress-type=zst
process-max=${PROCESSES}
archive-async=y
archive-get-queue-max=1GiB
start-fast=y
log-level-file=off
spool-path=${folder}
lock-path=${folder}
[${stanza}]
pg1-path=${dataDir}
pg1-socket-path=${member.folder}
`
    asUser(serverUser(), () => {
      mkdirSync(folder)
      writeFileSync(file, text, { mode: 0o600 })
    })
    return ['pgbackrest', `--config=${file}`, `--stanza=${stanza}`]
  }

  async close(): Promise<void> {
    this.relay.close()
    await this.#server.end()
  }
}
