// What an OAuth login to PostgreSQL 18 needs beside the server: a validator, an identity provider and a client.
import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { debian, unpack } from '../../scripts/provision/apt.ts'
import { cached } from '../../scripts/provision/cache.ts'
import { unpackPrograms } from '../../scripts/provision/foreign-programs.ts'
import { Authority } from '../support/certificates.ts'

const PSQL = 'usr/lib/postgresql/18/bin/psql'

/** Provides psql with its device flow, and the server's headers. They are fetched on first use. */
function oauthTools(): string {
  return cached('oauth-18', (making, final) => {
    const release = debian('sid')
    unpackPrograms({ release, packages: ['postgresql-client-18', 'libpq-oauth'], programs: [PSQL] }, making, final)
    unpack(release, ['postgresql-server-dev-18', 'libssl-dev', 'krb5-multidev'], making)
  })
}

/** Debian has no validator. This compiles test_validator.c. */
export function compileValidator(library: string): void {
  const triplet = execFileSync('gcc', ['-print-multiarch'], { encoding: 'utf8' }).trim()
  const headers = ['', triplet, 'mit-krb5', 'postgresql/18/server'].map((part) =>
    join(oauthTools(), 'usr/include', part),
  )
  const source = 'test/operator/test_validator.c'
  execFileSync('gcc', ['-shared', '-fPIC', ...headers.map((folder) => `-I${folder}`), '-o', library, source])
}

export interface IdentityProvider {
  readonly issuer: string
  /** The scopes that clients have asked for. */
  readonly scopes: ReadonlySet<string | null>
  /** psql logs in with a token that it gets from this provider. @returns `system_user` */
  readonly logIn: (host: string, user: string, token: string) => Promise<string>
  readonly close: () => void
}

/** Starts a provider on loopback. It approves each device at once, and issues the client's ID as the token. */
export async function startIdentityProvider(): Promise<IdentityProvider> {
  const psql = join(oauthTools(), PSQL)
  const authority = new Authority()
  const server = createServer(authority.signed('provider', { extensions: 'subjectAltName=IP:127.0.0.1' }))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const issuer = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const scopes = new Set<string | null>()
  const answer = (path: string, form: URLSearchParams): object => {
    if (path === '/token') return { access_token: form.get('client_id'), token_type: 'Bearer' }
    if (path !== '/device')
      return { issuer, device_authorization_endpoint: `${issuer}/device`, token_endpoint: `${issuer}/token` }
    scopes.add(form.get('scope'))
    return { device_code: 'device', user_code: 'user', verification_uri: issuer, expires_in: 60, interval: 0 }
  }
  server.on('request', (request, response) => {
    response.setHeader('content-type', 'application/json')
    void text(request).then((body) =>
      response.end(JSON.stringify(answer(request.url ?? '', new URLSearchParams(body)))),
    )
  })
  // libpq takes a private CA only in its debug mode.
  const env = { PGOAUTHDEBUG: 'UNSAFE', PGOAUTHCAFILE: authority.own.certfile, PGSSLMODE: 'require' }
  return {
    issuer,
    scopes,
    async logIn(host, user, token) {
      const target = `host=${host} user=${user} dbname=postgres oauth_issuer=${issuer} oauth_client_id=${token}`
      const { stdout } = await promisify(execFile)(psql, ['-XAwtc', 'SELECT system_user', target], {
        env,
        timeout: 60_000,
      })
      return stdout.trim()
    },
    close() {
      server.close().closeAllConnections()
      authority.remove()
    },
  }
}
