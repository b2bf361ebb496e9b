import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import type { Cluster } from '../harness/cluster.ts'
import { type CtlResult, run } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import type { Kind, Patroni } from '../harness/patroni.ts'
import { type Program, startProgram } from '../harness/processes.ts'
import { serverUser } from '../harness/server-user.ts'
import { stepOf } from '../installation/documents.ts'

const LIMIT_MS = 120_000
const SERVICE = /^systemctl (start|stop) (matriarch|patroni)\n$/
const FILE = /\/etc\/(matriarch\/)?patroni\.yml/g

/**
 * Runs the commands from a page of the manual on a test cluster. The cluster name and the configuration file in those commands are replaced with the
 * member's. They run as the servers' user, and the harness stands in for systemd.
 */
export class Runbook {
  readonly #cluster: Cluster
  readonly #page: string
  readonly #patroni: Patroni | null

  constructor(cluster: Cluster, page: string, patroni: Patroni | null = null) {
    this.#cluster = cluster
    this.#page = page
    this.#patroni = patroni
  }

  /** Runs a step and asserts that it succeeds. @param own maps each example value of the page to this cluster's value */
  async do(step: string, on: Member, own: Readonly<Record<string, string>> = {}): Promise<string> {
    const script = this.#script(step, on, own)
    const service = SERVICE.exec(script)
    if (service) return this.#systemctl(on, service[1] === 'start', service[2] as Kind).then(() => '')
    const { code, stdout, stderr } = await this.#bash(script, on)
    assert.equal(code, 0, `${on.name}: ${script}${stdout}${stderr}`)
    return stdout
  }

  /** Runs a step whose exit code is an answer and may be nonzero. @returns its output in one line */
  async ask(step: string, on: Member): Promise<string> {
    const { stdout, stderr } = await this.#bash(this.#script(step, on), on)
    return (stdout + stderr).replace(/\s+/g, ' ')
  }

  /** Starts a step whose command keeps running. */
  begin(step: string, on: Member): Promise<Program> {
    const script = `exec ${this.#script(step, on)}`
    const options = { logFile: join(on.folder, 'runbook.log'), cwd: on.folder, user: serverUser() }
    return startProgram(['bash', '-c', script], { ...options, env: this.#environment(on) })
  }

  #script(step: string, on: Member, own: Readonly<Record<string, string>> = {}): string {
    const written = stepOf(this.#page, step).join('').replaceAll('sudo -u postgres ', '')
    let [script, rest] = [written, written.replace(SERVICE, '').replace(FILE, '')]
    for (const [example, instead] of Object.entries(own)) {
      assert.ok(script.includes(example), `${this.#page}: step ${step} has no ${example}`)
      script = script.replaceAll(example, () => instead)
      rest = rest.replaceAll(example, '')
    }
    assert.doesNotMatch(rest, /systemctl|sudo|\/etc\/|\/var\//, 'that would reach this machine, not the member')
    return script
      .replace(/ orders\b/g, ` ${this.#cluster.scope}`)
      .replace(FILE, on.configFile)
      .replace(/^patroni\w+/gm, (name) => this.#patroni?.command(name).join(' ') ?? assert.fail(`no ${name} here`))
  }

  #bash(script: string, on: Member): Promise<CtlResult> {
    assert.doesNotMatch(script, SERVICE)
    const options = { env: this.#environment(on), limitMs: 2 * LIMIT_MS }
    // `timeout` also ends the programs that bash has started.
    return run(
      this.#cluster,
      'timeout',
      ['-s', 'KILL', `${LIMIT_MS / 1000}`, 'bash', '-eo', 'pipefail', '-c', script],
      options,
    )
  }

  #environment({ configFile }: Member): Record<string, string> {
    const { ctl, node } = this.#cluster.programs
    return { PATH: `${dirname(ctl)}:${process.env['PATH']}`, PATRONICTL_CONFIG_FILE: configFile, MATRIARCH_NODE: node }
  }

  async #systemctl(on: Member, starts: boolean, kind: Kind): Promise<void> {
    if (starts) this.#patroni?.assign(on, kind)
    assert.equal(this.#patroni?.kindOf(on) ?? 'matriarch', kind, `the service of ${on.name}`)
    if (starts) await on.start()
    else assert.equal((await on.stop(LIMIT_MS))?.code, 0, `the agent of ${on.name} ends in order`)
  }
}
