import { isIP } from 'node:net'
import type { Environment } from './variables.ts'

const HOST = '_SERVICE_HOST'
/** Matches what follows a Service's name in the variables that a kubelet sets for it, except for the bare `_PORT`. */
const OF_A_LINK = /^_(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$/

/**
 * Removes the variables that a kubelet gives a container for each Service of its namespace. Those of a Service named `standby` or
 * `pgbackrest-exporter` would be mistaken for the image's settings. The API server's variables stay, and so does a variable such as `STANDBY_PORT`
 * that the user has overridden.
 */
export function withoutServiceLinks(env: Environment): Environment {
  const services = Object.keys(env)
    .filter((name) => name.endsWith(HOST) && name !== `KUBERNETES${HOST}` && isIP(env[name] ?? '') !== 0)
    .map((name) => name.slice(0, -HOST.length))
  const known = new Set(services)
  const isLink = (name: string, value = ''): boolean =>
    [...name.matchAll(/_(?=SERVICE_|PORT)/g)].some(({ index }) => {
      const rest = name.slice(index)
      if (!known.has(name.slice(0, index))) return false
      return rest === '_PORT' ? /^(tcp|udp|sctp):\/\//.test(value) : OF_A_LINK.test(rest)
    })
  return Object.fromEntries(Object.entries(env).filter(([name, value]) => !isLink(name, value)))
}
