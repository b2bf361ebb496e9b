import { joinHostPort, splitHostPort } from '../cluster/text/host-port.ts'

const POSTGRES_PORT = 5432

/** `postgres://host:port/database` as members publish it (spec dcs.md 2.5). */
export function connUrl(address: string, database: string): string {
  const { host, port } = splitHostPort(address, POSTGRES_PORT)
  return `postgres://${joinHostPort(host, port)}/${database}`
}

/** Splits the address at which clients reach the server into host and port. */
export function serverAddress(address: string): { readonly host: string; readonly port: number } {
  const { host, port } = splitHostPort(address, POSTGRES_PORT)
  return { host, port: Number(port) }
}
