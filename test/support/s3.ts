import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { runTool } from '../../src/pg-tools/tool.ts'
import { freePorts } from '../harness/ports.ts'
import { until } from '../harness/wait.ts'
import type { Certificate } from './certificates.ts'

export const withoutS3 =
  process.env['WEED'] === undefined && 'SeaweedFS is not there: ./check --only pg installs it, or set WEED'
export const S3_KEYS = { id: 'tester', secret: 'a-secret-for-s3' }
export const BUCKET = 'backups'
const START_MS = 120_000
/** All these ports are set, because another server may have taken a default. */
const PORTS = ['master', 'volume', 'filer', 's3'].flatMap((part) => [`${part}.port`, `${part}.port.grpc`])

/** SeaweedFS on 127.0.0.1, with one bucket and one pair of keys. */
export class S3Server {
  readonly httpPort: number
  readonly httpsPort: number
  readonly #child: ChildProcess

  private constructor(child: ChildProcess, httpPort: number, httpsPort: number) {
    this.#child = child
    this.httpPort = httpPort
    this.httpsPort = httpsPort
  }

  /** @param domain for clients that name the bucket in the host, as `BUCKET.domain` */
  static async start(folder: string, { certfile, keyfile }: Certificate, domain = ''): Promise<S3Server> {
    const weed = process.env['WEED'] ?? ''
    mkdirSync(folder)
    const [httpsPort = 0, ...ports] = await freePorts(PORTS.length + 1)
    const port = (name: string): number => ports[PORTS.indexOf(name)] ?? 0
    const credentials = [{ accessKey: S3_KEYS.id, secretKey: S3_KEYS.secret }]
    const identities = [{ name: 'tester', credentials, actions: ['Admin', 'Read', 'Write', 'List'] }]
    writeFileSync(join(folder, 's3.json'), JSON.stringify({ identities }))
    const options = {
      ...Object.fromEntries(PORTS.map((name) => [name, port(name)])),
      dir: folder,
      ip: '127.0.0.1',
      'master.telemetry': false,
      'master.volumeSizeLimitMB': 10_000,
      'volume.max': 30,
      'volume.minFreeSpace': '100MiB',
      'filer.localSocket': join(folder, 'filer.sock'),
      s3: true,
      's3.localSocket': join(folder, 's3.sock'),
      's3.config': join(folder, 's3.json'),
      's3.domainName': domain,
      's3.port.iceberg': 0,
      's3.port.https': httpsPort,
      's3.cert.file': certfile,
      's3.key.file': keyfile,
    }
    const words = Object.entries(options).map(([name, value]) => `-${name}=${value}`)
    const child = spawn(weed, ['server', ...words], { cwd: folder, stdio: 'ignore' })
    const server = new S3Server(child, port('s3.port'), httpsPort)
    const shell = [weed, 'shell', `-master=127.0.0.1:${port('master.port')}.${port('master.port.grpc')}`]
    try {
      await until('SeaweedFS has a bucket', START_MS, async () => {
        await fetch(`http://127.0.0.1:${server.httpPort}/status`)
        const input = `s3.bucket.create -name ${BUCKET}\ns3.bucket.list\n`
        const told = await runTool(shell, { input, limitMs: 30_000, signal: new AbortController().signal })
        return told.kind === 'done' && told.output.includes(`  ${BUCKET}\t`)
      })
    } catch (error) {
      await server.end()
      throw error
    }
    return server
  }

  async end(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    this.#child.kill('SIGKILL')
    await once(this.#child, 'exit')
  }
}
