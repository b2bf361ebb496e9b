import { connect } from 'node:net'

const LIMIT_MS = 2000
const ANSWER_MAX = 1024 * 1024

/** Sends one command to HAProxy's runtime API through its Unix socket, and returns the answer. */
export function runtimeCommand(socket: string, command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    let answer = ''
    const connection = connect(socket)
    const fail = (error: Error): void => {
      connection.destroy()
      reject(error)
    }
    connection.setTimeout(LIMIT_MS, () => fail(new Error(`no answer to "${command}"`)))
    connection.setEncoding('utf8')
    connection.once('connect', () => connection.write(`${command}\n`))
    connection.on('data', (chunk: string) => {
      answer += chunk
      if (answer.length > ANSWER_MAX) fail(new Error(`the answer to "${command}" is too long`))
    })
    connection.once('error', fail)
    connection.once('end', () => resolve(answer.trim()))
  })
}

export interface BackendServer {
  readonly name: string
  readonly host: string
  /** This is set if HAProxy's configuration names the server by a host name. */
  readonly hostName?: string
  readonly port: number
}

/** Reads `show servers state BACKEND`: a version, a line with names of columns, a line for each server. */
export function parseServers(answer: string): readonly BackendServer[] {
  const [head = '', ...rows] = answer.split('\n').filter((line) => !/^\d+$/.test(line.trim()) && line.trim() !== '')
  const columns = head.replace(/^#\s*/, '').split(' ')
  return rows.map((row) => {
    const cells = row.split(' ')
    const cell = (column: string): string => cells[columns.indexOf(column)] ?? ''
    const named = ['', '-'].includes(cell('srv_fqdn')) ? {} : { hostName: cell('srv_fqdn') }
    return { ...named, name: cell('srv_name'), host: cell('srv_addr'), port: Number(cell('srv_port')) }
  })
}
