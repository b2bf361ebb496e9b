import { request as askHttp } from 'node:http'
import { request as askHttps } from 'node:https'
import { connect } from 'node:net'
import type { Container } from './container.ts'
import type { ContainerSpec, Probe } from './objects.ts'

/** Runs one probe against a container. */
export function probe(
  { httpGet, tcpSocket, exec, timeoutSeconds = 1 }: Probe,
  address: string,
  spec: ContainerSpec,
  container: Container,
): Promise<boolean> {
  const limitMs = timeoutSeconds * 1000
  if (httpGet) {
    const { path = '/', port, scheme = 'HTTP' } = httpGet
    return answers(`${scheme.toLowerCase()}://${address}:${numberOf(port, spec)}${path}`, limitMs)
  }
  if (tcpSocket) return accepts(address, numberOf(tcpSocket.port, spec), limitMs)
  if (exec) return container.run(exec.command, limitMs).then((output) => output !== null)
  return Promise.resolve(true)
}

function numberOf(port: number | string, { ports = [] }: ContainerSpec): number {
  return typeof port === 'number' ? port : (ports.find(({ name }) => name === port)?.containerPort ?? 0)
}

function answers(url: string, limitMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(limitMs)
    // Like the kubelet, this does not verify the certificate.
    const sent = url.startsWith('https')
      ? askHttps(url, { signal, agent: false, rejectUnauthorized: false })
      : askHttp(url, { signal, agent: false })
    sent.on('error', () => resolve(false))
    sent.on('response', (response) => {
      const { statusCode = 0 } = response
      response.on('error', () => {}).resume()
      resolve(statusCode >= 200 && statusCode < 400)
    })
    sent.end()
  })
}

function accepts(host: string, port: number, limitMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: limitMs })
    const end = (isOpen: boolean) => (): void => {
      socket.destroy()
      resolve(isOpen)
    }
    socket.on('connect', end(true)).on('error', end(false)).on('timeout', end(false))
  })
}
