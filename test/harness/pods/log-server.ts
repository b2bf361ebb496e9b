import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'

/**
 * The part of a kubelet that answers `kubectl logs`, with `--tail` and without `--follow`.
 * @param folder the folder of the lab
 * @returns the fields of a node's status by which the API server finds this server
 */
export async function serveLogs(folder: string, address: string, closing: AbortSignal): Promise<object> {
  const [cert, key] = ['crt', 'key'].map((ending) => readFileSync(join(folder, `certificates/apiserver.${ending}`)))
  const server = createServer({ cert, key }, (request, response) => {
    const [, names, query] = /^\/containerLogs\/([-\w]+\/[-\w]+\/[-\w]+)(.*)$/.exec(request.url ?? '') ?? []
    const file = join(folder, 'logs', `${names?.replaceAll('/', '.')}.log`)
    const lines = existsSync(file) ? readFileSync(file, 'utf8').split(/(?<=\n)/) : null
    response.writeHead(lines ? 200 : 404, { connection: 'close' })
    response.end(lines?.slice(-Number(new URLSearchParams(query).get('tailLines'))).join(''))
  })
  await once(server.listen({ host: address, port: 0, signal: closing }), 'listening')
  return {
    addresses: [{ type: 'InternalIP', address }],
    daemonEndpoints: { kubeletEndpoint: { Port: (server.address() as AddressInfo).port } },
  }
}
