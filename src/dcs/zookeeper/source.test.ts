import assert from 'node:assert/strict'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { budget, LogBook, systemClock, systemRandom } from '../../../test/support/real.ts'
import { Mirror } from '../tree/mirror.ts'
import { Ensemble } from './ensemble.ts'
import { Session } from './session.ts'
import { NodeSource } from './source.ts'
import { Frames } from './wire/frames.ts'
import { JuteReader, JuteWriter } from './wire/jute.ts'
import { REQUEST, ZK_ERROR } from './wire/protocol.ts'

const TIMING = { ttlMs: 5000, loopWaitMs: 1000, retryTimeoutMs: 2000 }

/**
 * A fake server with as much of the protocol as a watcher needs. A test can change its znodes at any time, even between a request and its answer.
 */
class PretendedServer {
  readonly nodes = new Map<string, { readonly text: string; readonly at: number }>()
  readonly asked: number[] = []
  zxid = 100
  hasLastingWatch = true
  /** Called before a node is read. */
  beforeRead: (path: string) => void = () => {}
  #socket: Socket | null = null
  readonly #server = createServer((socket) => this.#serve(socket))

  async listen(): Promise<number> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
    return (this.#server.address() as AddressInfo).port
  }

  close(): void {
    this.#socket?.destroy()
    this.#server.close()
  }

  /** Writes or deletes a znode, and sends the watch event. */
  change(path: string, text: string | null): void {
    this.zxid += 1
    if (text === null) this.nodes.delete(path)
    else this.nodes.set(path, { text, at: this.zxid })
    this.#answer(-1, 0, new JuteWriter().int(3).int(3).text(path))
  }

  #serve(socket: Socket): void {
    this.#socket = socket
    const frames = new Frames()
    let isNew = true
    socket.on('error', () => socket.destroy())
    socket.on('data', (piece: Buffer) => {
      for (const record of frames.push(piece)) {
        if (isNew) socket.write(new JuteWriter().int(0).int(5000).long(7n).buffer(Buffer.alloc(16)).frame())
        else this.#request(new JuteReader(record))
        isNew = false
      }
    })
  }

  #request(reader: JuteReader): void {
    const [xid, type] = [reader.int(), reader.int()]
    this.asked.push(type)
    if (type === REQUEST.ping) return this.#answer(xid, 0)
    if (type === REQUEST.addWatch && !this.hasLastingWatch) {
      this.#answer(xid, ZK_ERROR.unimplemented)
      this.#socket?.end()
      return undefined
    }
    const path = reader.text()
    if (type === REQUEST.getChildren) {
      const names = [...this.nodes.keys()].filter((one) => one.startsWith(`${path}/`))
      const children = new Set(names.map((one) => one.slice(path.length + 1).replace(/\/.*/, '')))
      const body = new JuteWriter().int(children.size)
      for (const child of children) body.text(child)
      return this.#answer(xid, children.size > 0 ? 0 : ZK_ERROR.noNode, body)
    }
    if (type !== REQUEST.getData) return this.#answer(xid, 0, new JuteWriter().text(path))
    this.beforeRead(path)
    const node = this.nodes.get(path)
    if (!node) return this.#answer(xid, ZK_ERROR.noNode)
    const body = new JuteWriter().text(node.text).long(BigInt(node.at)).long(BigInt(node.at)).long(0n).long(0n)
    return this.#answer(xid, 0, body.int(0).int(0).int(0).long(0n).int(0).int(0).long(0n))
  }

  #answer(xid: number, fault: number, body = new JuteWriter()): void {
    this.#socket?.write(new JuteWriter().int(xid).long(BigInt(this.zxid)).int(fault).raw(body.bytes()).frame())
  }
}

async function follower(t: TestContext, server: PretendedServer): Promise<Mirror> {
  const deps = { clock: systemClock, random: systemRandom, log: new LogBook(), userAgent: 'test', timing: () => TIMING }
  const ensemble = new Ensemble([{ host: '127.0.0.1', port: await server.listen() }], deps)
  const session = new Session({ ...deps, ensemble, tls: () => null, credentials: [] })
  const source = new NodeSource({ ...deps, session, base: '/s/c' })
  const mirror = new Mirror(source, { ...deps, dcsName: 'zookeeper', notify: () => {} })
  t.after(async () => {
    await session.close({ endsSession: false })
    await mirror.close()
    server.close()
  })
  mirror.start()
  assert.ok(await mirror.whenCurrent(budget(2000), 5000))
  return mirror
}

async function until(holds: () => boolean): Promise<void> {
  for (let i = 0; i < 200 && !holds(); i += 1) await systemClock.sleep(5, budget(1000).signal)
  assert.ok(holds())
}

test('a change of one znode is not missed if it happens while another znode is being read', async (t) => {
  const server = new PretendedServer()
  server.nodes.set('/s/c/config', { text: '{}', at: 50 })
  const mirror = await follower(t, server)
  server.beforeRead = (path) => {
    if (path !== '/s/c/members/a') return
    server.beforeRead = () => {}
    // The read of the member's znode will be answered with a later zxid than that of this change of the leader's znode.
    server.change('/s/c/leader', 'a')
    server.change('/s/c/members/a', null)
  }
  server.change('/s/c/members/a', '{}')
  await until(() => mirror.cache.get('leader')?.text === 'a')
  assert.equal(mirror.cache.get('members/a'), null)
})

test('if the ZooKeeper server has no persistent watches, the member follows changes with one-time watches', async (t) => {
  const server = new PretendedServer()
  server.hasLastingWatch = false
  server.nodes.set('/s/c/config', { text: '{}', at: 50 })
  const mirror = await follower(t, server)
  assert.equal(server.asked.filter((type) => type === REQUEST.addWatch).length, 1)
  server.change('/s/c/leader', 'a')
  await until(() => mirror.cache.get('leader')?.text === 'a')
  server.change('/s/c/leader', null)
  await until(() => mirror.cache.get('leader') === null)
})
