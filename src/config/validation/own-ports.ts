import { join } from 'node:path'
import { splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { textAt } from '../document-path.ts'
import type { HostProbes } from './host-probes.ts'

/** The line of postmaster.pid that has the port. */
const PORT_LINE = 3

/**
 * Returns the ports that this member itself is using, which must not be reported as taken. A file may be validated while its agent runs, before a
 * reload, or beside a running PostgreSQL that is to be adopted.
 */
export async function ownPorts(document: JsonObject, probes: HostProbes): Promise<ReadonlySet<number>> {
  const dataDir = textAt(document, ['postgresql', 'data_dir'])
  const postmaster = dataDir === '' ? null : await probes.read(join(dataDir, 'postmaster.pid'))
  const ports = [postmaster?.split('\n')[PORT_LINE]?.trim()]
  if (await isOwnAgentRunning(document, probes)) {
    const raft = textAt(document, ['raft', 'bind_addr']) || textAt(document, ['raft', 'self_addr'])
    for (const address of [textAt(document, ['restapi', 'listen']), raft])
      ports.push(splitHostPort(address, null).port ?? '')
  }
  return new Set(ports.filter((port) => port !== undefined && port !== '').map(Number))
}

async function isOwnAgentRunning(document: JsonObject, probes: HostProbes): Promise<boolean> {
  const address = textAt(document, ['restapi', 'connect_address'])
  const scheme = textAt(document, ['restapi', 'certfile']) === '' ? 'http' : 'https'
  const url = `${scheme}://${address}/patroni`
  const text = address !== '' && URL.canParse(url) ? await probes.agentStatus(url) : null
  const status = text === null ? null : parseJson(text)
  const agent = isObject(status) ? status['patroni'] : null
  return isObject(agent) && agent['name'] === document['name'] && agent['scope'] === document['scope']
}
