// The cluster of docs/quick-start.md: the files that `matriarch init` writes, with TLS and embedded Raft.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { parse } from 'yaml'
import type { Host } from '../harness/host.ts'
import type { Answer } from '../harness/http.ts'
import { type ConfigDocument, Member, type MemberPlace } from '../harness/member.ts'
import { postgresBin } from '../harness/programs.ts'
import { asUser } from '../harness/server-user.ts'
import { command } from '../harness/shell.ts'
import type { ServerAddress } from '../harness/sql.ts'

export const PORTS = { postgres: 5432, rest: 8008, raft: 2380 } as const
/** The timers of a cluster that `init` makes. */
export const DEFAULT_TIMING = { ttl: 30, loopWait: 10, retryTimeout: 10 } as const

const DATA_DIR = '/var/lib/postgresql/chaos'
const REST_LIMIT_MS = 3000

/** Content by file name. */
export type HostFiles = ReadonlyMap<string, string>

/** Runs `matriarch init` of a checkout. @returns the files of each host */
export async function runInit(
  checkout: string,
  hosts: ReadonlyMap<string, Host>,
  options: readonly string[],
): Promise<ReadonlyMap<string, HostFiles>> {
  const scratch = mkdtempSync(join(tmpdir(), 'matriarch-chaos-init-'))
  const out = join(scratch, 'chaos')
  const filesOf = (name: string): HostFiles =>
    new Map(readdirSync(join(out, name)).map((file) => [file, readFileSync(join(out, name, file), 'utf8')]))
  try {
    await command([
      join(checkout, 'bin/matriarch'),
      'init',
      '--cluster=chaos',
      ...options,
      `--out=${out}`,
      `--bin-dir=${postgresBin()}`,
      `--data-dir=${DATA_DIR}`,
      ...[...hosts].map(([name, { address }]) => `${name}=${address}`),
    ])
    return new Map([...hosts.keys()].map((name) => [name, filesOf(name)]))
  } finally {
    rmSync(scratch, { recursive: true })
  }
}

/** Returns the directory that stands for `/var/lib/matriarch` on this host. */
export function stateDirOf(dataDir: string): string {
  return join(dataDir, '..', 'state')
}

/** The parts of patroni.yml that these runs read or change. */
interface MemberFile extends ConfigDocument {
  readonly restapi: { readonly authentication: { readonly username: string; readonly password: string } }
  readonly bootstrap: { readonly dcs: ConfigDocument }
  readonly postgresql: { readonly parameters: ConfigDocument }
}

/** A member that runs from the files of `init`. The hosts share one file tree, so each gets paths of its own. */
export class QuickStartMember extends Member {
  readonly #file: MemberFile
  readonly #ca: string
  readonly #connections: Agent

  constructor(place: MemberPlace & { readonly dataDir: string }, files: HostFiles) {
    const configDir = join(place.folder, 'etc')
    const moved = (files.get('patroni.yml') ?? '')
      .replaceAll('/etc/matriarch', configDir)
      .replaceAll('/var/lib/matriarch', stateDirOf(place.dataDir))
      .replaceAll(DATA_DIR, place.dataDir)
    const file = parse(moved, { version: '1.1' }) as MemberFile
    // The hosts share one machine's memory.
    Object.assign(file.postgresql, { size_memory: false })
    Object.assign(file.postgresql.parameters, {
      unix_socket_directories: place.folder,
      dynamic_shared_memory_type: 'mmap',
      // The disks are in memory.
      max_wal_size: '320MB',
    })
    // libpq looks for a client certificate in HOME, and fails if it may not read that directory.
    const env = { ...place.env, HOME: place.folder }
    super({ ...place, env, pgPort: PORTS.postgres, apiPort: PORTS.rest }, file)
    this.#file = file
    this.#ca = files.get('ca.crt') ?? ''
    this.#connections = new Agent({ ca: this.#ca, keepAlive: true })
    asUser(place.user, () => {
      mkdirSync(configDir, { recursive: true })
      for (const [name, content] of files) writeFileSync(join(configDir, name), content, { mode: 0o600 })
    })
  }

  /** The dynamic configuration with which the cluster begins. */
  get dynamicConfig(): ConfigDocument {
    return this.#file.bootstrap.dcs
  }

  override get apiUrl(): string {
    return super.apiUrl.replace('http:', 'https:')
  }

  override get server(): ServerAddress {
    return { ...super.server, ca: this.#ca }
  }

  override rest(method: string, path: string, body?: unknown, limitMs = REST_LIMIT_MS): Promise<Answer | null> {
    const { username, password } = this.#file.restapi.authentication
    const content = body === undefined ? '' : JSON.stringify(body)
    const options = {
      method,
      agent: this.#connections,
      auth: `${username}:${password}`,
      headers: { 'content-length': Buffer.byteLength(content) },
      signal: AbortSignal.timeout(limitMs),
    }
    return new Promise((resolve) => {
      request(`${this.apiUrl}${path}`, options, (response) => {
        const isJson = response.headers['content-type']?.includes('json') === true
        text(response)
          .then(
            (all): Answer => ({ status: response.statusCode ?? 0, text: all, json: isJson ? JSON.parse(all) : null }),
          )
          .then(resolve, () => resolve(null))
      })
        .on('error', () => resolve(null))
        .end(content)
    })
  }
}
