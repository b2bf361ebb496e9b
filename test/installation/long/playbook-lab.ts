// The quick start's hosts and a control node, for tests whose steps depend on each other. The application writes through the router.
import assert from 'node:assert/strict'
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { parse, stringify } from 'yaml'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import { type DebianHost, debian, Hosts, type Outcome } from '../hosts.ts'
import { layCheckout, prepareAnsible, typeAt } from './control-node.ts'
import { HEAL_MS, QUICK_START } from './quick-hosts.ts'

const { MATRIARCH_BARE_DEBIAN: debian12 = '' } = process.env
const ADDRESSES = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13', db4: '192.0.2.14', app1: '192.0.2.21' }
const PSQL = 'psql -h 127.0.0.1 -p 6432 -XAtqw -v ON_ERROR_STOP=1 -d shop'

/** ./check does not show what a test prints. */
const FIGURES = '.build/maintenance.txt'

export const CLUSTER = 'ansible-playbook -i inventory.yml ansible/cluster.yml'
export const UPDATE = 'ansible-playbook -i inventory.yml ansible/update.yml'

interface Options {
  /** Fills the control node's checkout. By default it has this build. */
  readonly lay?: (home: string) => Promise<void> | void
  /** The hosts' file system. */
  readonly archive?: string
}

export class PlaybookLab {
  readonly home = mkdtempSync(join(tmpdir(), 'matriarch-ansible-'))
  /** It begins as the quick start's, and is written before each command. */
  readonly inventory = parse(stepOf(QUICK_START, '## Three commands', 'yaml').join(''))
  /** The output of all commands on the control node. */
  log = ''
  #hosts: Hosts | string = './check --only installation makes the packages'
  #hasFailed = false

  constructor(ansible: string, { lay = layCheckout, archive = debian12 }: Options = {}) {
    before(async () => {
      if (archive === '') return
      this.#hosts = await Hosts.boot(debian(archive), ADDRESSES)
      if (typeof this.#hosts === 'string') return
      await lay(this.home)
      await prepareAnsible(this.home, this.#hosts, ansible)
      await this.host('db1').do('mkdir /srv/backups')
    })
    after(async () => {
      if (typeof this.#hosts !== 'string') await this.#hosts.close()
      rmSync(this.home, { recursive: true, force: true })
    })
  }

  step(title: string, act: () => Promise<void>): void {
    test(title, async (t) => {
      if (typeof this.#hosts === 'string') return t.skip(`no Debian hosts can be started here: ${this.#hosts}`)
      assert.ok(!this.#hasFailed, 'an earlier step has failed')
      try {
        await act()
      } catch (error) {
        this.#hasFailed = true
        const tail = 'hostname; journalctl -u matriarch -u matriarch-router -u pgbouncer -o cat | tail -n 15'
        const logs = await Promise.all(this.#hosts.all.map((one) => one.tryTo(tail)))
        throw new Error([String(error), ...logs.map(({ output }) => output)].join('\n'), { cause: error })
      }
    })
  }

  host(name: string): DebianHost {
    return (this.#hosts as Hosts).get(name)
  }

  get servers(): readonly string[] {
    return Object.keys(this.inventory.matriarch_servers.hosts)
  }

  /** Runs a script on each server of the inventory. @returns the outputs, by name */
  async onServers(script: string): Promise<Record<string, string>> {
    const outputs = this.servers.map(async (name) => [name, (await this.host(name).do(script)).trim()])
    return Object.fromEntries(await Promise.all(outputs))
  }

  async leader(): Promise<string> {
    return JSON.parse((await this.host(this.servers[0] ?? '').tryTo('matriarchctl status --json')).output).lockOwner
  }

  async type(command: string): Promise<Outcome> {
    writeFileSync(join(this.home, 'inventory.yml'), stringify(this.inventory))
    const outcome = await typeAt(this.host('app1'), this.home, command)
    this.log += outcome.output
    return outcome
  }

  async succeed(command: string): Promise<string> {
    const { status, output } = await this.type(command)
    assert.equal(status, 0, `${command}\n${endOf(output)}`)
    return output
  }

  /** Records the packages, the configuration and the processes of the inventory's hosts. */
  async snapshot(): Promise<unknown> {
    // Output on two pipes would arrive in any order.
    const script = `exec 2>&1; find /etc /usr/share/keyrings /var/lib/dpkg/status -type f -printf '%p %T@\\n' | sort
      ls /run/matriarch-ansible*; systemctl show -p MainPID matriarch matriarch-router pgbouncer; head -n 1 /var/lib/postgresql/*/*/postmaster.pid
      matriarchctl show-config; true`
    return [await this.onServers(script), await this.host('app1').do(script)]
  }

  async refused(command: string, reason: RegExp): Promise<void> {
    const before = await this.snapshot()
    const { status, output } = await this.type(command)
    assert.ok(status !== 0 && reason.test(output.slice(output.search(/^fatal:/m))), `${reason}\n${endOf(output)}`)
    assert.deepEqual(await this.snapshot(), before)
  }

  get password(): string {
    return readFileSync(join(this.home, 'orders/shop.password'), 'utf8').trim()
  }

  /** Logs in anew, through the router. */
  login(user: string, password: string, sql: string): Promise<Outcome> {
    return this.host('app1').tryTo(`read -r PGPASSWORD; export PGPASSWORD; ${PSQL} -U ${user}`, `${password}\n${sql}`)
  }

  /** The application has one session, which commits 20 rows a second and ends at its first error. */
  async startApplication(): Promise<void> {
    const script = `CREATE TABLE orders (id uuid DEFAULT gen_random_uuid());
      \\timing on
      INSERT INTO orders DEFAULT VALUES RETURNING id \\watch 0.05\n`
    await this.host('app1').do('cat > writer.sql; touch written', script)
    const writer = `setsid -f stdbuf -oL ${PSQL} -U shop -f writer.sql > written 2>&1 < /dev/null`
    await this.host('app1').do(`read -r PGPASSWORD; export PGPASSWORD; ${writer}`, `${this.password}\n`)
    await this.#commits()
  }

  /** Waits until the application has committed again. @returns all that it has printed */
  async #commits(): Promise<readonly string[]> {
    const lines = (): string[] =>
      readFileSync(this.host('app1').pathFromOutside('/root/written'), 'utf8').split('\n').slice(0, -1)
    const before = lines().length
    const isError = (line: string): boolean => !/^([\da-f-]{36}|Time: .*|)$/.test(line)
    await until('the application commits', HEAL_MS, () => lines().length > before + 6 || lines().some(isError))
    assert.deepEqual(lines().filter(isError), [])
    return lines()
  }

  /** Runs a task while the application writes. No statement may fail, and no row may be lost. The longest wait is only recorded. */
  async underWrites(task: string, act: () => Promise<unknown>, password = this.password): Promise<void> {
    const [from, startedAt] = [(await this.#commits()).length, performance.now()]
    await act()
    const seconds = Math.ceil((performance.now() - startedAt) / 1000)
    const lines = await this.#commits()
    const present = new Set((await this.login('shop', password, 'SELECT id FROM orders')).output.split('\n'))
    assert.deepEqual(
      lines.filter((line) => /^[\da-f-]{36}$/.test(line) && !present.has(line)),
      [],
    )
    const waits = lines.slice(from).flatMap((line) => /^Time: ([\d.]+) ms/.exec(line)?.slice(1).map(Number) ?? [])
    const load = readFileSync('/proc/loadavg', 'utf8').split(' ')[0]
    const longest = Math.ceil(Math.max(...waits))
    appendFileSync(
      FIGURES,
      `${task}: ${seconds} s, ${waits.length} commits, longest wait ${longest} ms, load ${load}\n`,
    )
  }
}

/** The first error of a run, and its last lines. */
function endOf(output: string): string {
  const error = output.search(/^(fatal:|failed:|ERROR!|\[ERROR\])/m)
  return `${error < 0 ? '' : output.slice(Math.max(0, error - 500), error + 5000)}\n...\n${output.slice(-2500)}`
}
