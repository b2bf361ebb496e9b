// A stand-in for CoreDNS that serves A records for Services, including headless ones. It keeps answering while the API server is down.
import { createSocket } from 'node:dgram'
import type { Metadata } from '../harness/pods/objects.ts'
import type { ControlPlane } from './control-plane.ts'
import { addressOf } from './network.ts'
import { addressesOf, type Endpoints, type Service } from './objects.ts'

type Names = ReadonlyMap<string, readonly string[]>

const HEADER_BYTES = 12
const [FOUND, NO_SUCH_NAME] = [0x8580, 0x8583]
/**
 * The start of a DNS answer record: a pointer to the name in the question, type A, class IN, a TTL of five seconds, and a data length of four bytes.
 */
const RECORD = [0xc0, HEADER_BYTES, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4]

export function serveNames(plane: ControlPlane): void {
  let names: Names = new Map()
  const refresh = async (): Promise<void> => {
    names = await listNames(plane).catch(() => names)
  }
  setInterval(() => void refresh(), 2000).unref()
  const socket = createSocket('udp4', (query, { port, address }) => socket.send(answer(query, names), port, address))
  socket.bind(53, addressOf(0)).unref()
}

async function listNames(plane: ControlPlane): Promise<Names> {
  const nameOf = ({ name, namespace }: Metadata): string => `${name}.${namespace}.svc.cluster.local`
  const endpoints = await plane.list<Endpoints>('/api/v1/endpoints')
  const names = new Map(endpoints.map((one) => [nameOf(one.metadata), addressesOf(one)]))
  for (const { metadata, spec } of await plane.list<Service>('/api/v1/services'))
    if (spec.clusterIP && spec.clusterIP !== 'None') names.set(nameOf(metadata), [spec.clusterIP])
  return names
}

function answer(query: Buffer, names: Names): Buffer {
  const labels: string[] = []
  let at = HEADER_BYTES
  for (let length = query[at]; length; at += length + 1, length = query[at])
    labels.push(query.toString('latin1', at + 1, at + 1 + length).toLowerCase())
  const found = names.get(labels.join('.'))
  const addresses = found && query[at + 1] === 0 && query[at + 2] === 1 ? found : []
  const header = Buffer.alloc(HEADER_BYTES)
  query.copy(header, 0, 0, 2)
  for (const [i, value] of [found ? FOUND : NO_SUCH_NAME, 1, addresses.length].entries())
    header.writeUInt16BE(value, 2 + 2 * i)
  const records = addresses.map((one) => Buffer.from([...RECORD, ...one.split('.').map(Number)]))
  return Buffer.concat([header, query.subarray(HEADER_BYTES, at + 5), ...records])
}
