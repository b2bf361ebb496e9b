import { type ChildProcess, spawn } from 'node:child_process'
import type { Etcd } from '../harness/etcd.ts'
import { command } from '../harness/shell.ts'

/** Where the relay listens inside the host of the server. */
const RELAY_PORT = 12_379

/**
 * Delays every answer of a DCS server to its clients, by redirecting new connections to a relay on its host. Traffic
 * between the servers is not delayed.
 * @returns the relay; the redirection ends with the host
 */
export async function delayAnswers(server: Etcd, ms: number): Promise<ChildProcess> {
  const { namespace, address } = server.host
  const inside = [`--net=/run/netns/${namespace}`]
  const rules = `table ip late {
  chain arriving {
    type nat hook prerouting priority -100;
    tcp dport ${server.port} redirect to :${RELAY_PORT}
  }
}
`
  await command(['nsenter', ...inside, 'nft', '-f', '-'], rules)
  const words = [...inside, process.execPath, '-e', relay(address, server.port, ms)]
  return spawn('nsenter', words, { stdio: 'ignore', detached: true })
}

function relay(address: string, port: number, ms: number): string {
  return `const net = require('node:net')
net.createServer((client) => {
  const server = net.connect(${port}, '${address}')
  const later = (act) => setTimeout(act, ${ms})
  client.on('data', (data) => server.write(data))
  client.on('error', () => {}).on('close', () => server.destroy())
  server.on('data', (data) => later(() => client.write(data)))
  server.on('error', () => {}).on('close', () => later(() => client.destroy()))
}).listen(${RELAY_PORT})`
}
