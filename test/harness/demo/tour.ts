import type { Findings } from '../../../src/ctl/drill/checker.ts'
import type { Cluster } from '../cluster.ts'
import { ctl } from '../ctl.ts'
import { DrillClients } from '../drill-clients.ts'
import { armedPrimary } from '../fast-failover.ts'
import type { Member } from '../member.ts'
import { sleep, until } from '../wait.ts'
import { bringUp, settledRows, TIMING } from './herd.ts'
import { bad, chapter, clear, command, good, memberTable, progress, quote, say, seconds } from './screen.ts'

const LIMIT_MS = 60_000

/** The guided tour. @returns whether everything went as it should */
export async function tour(cluster: Cluster): Promise<boolean> {
  await bringUp(cluster)
  say(memberTable(await settledRows(cluster)))
  const writer = await beginToWrite(cluster)
  const old = await cluster.healthy(LIMIT_MS)
  const lostAt = await loseTheHost(cluster, writer, old)
  await comeBack(cluster, old)
  const kept = await accountAfterLoss(writer, lostAt)
  chapter('At 3 a.m. you were asleep: what has happened, and why?')
  command('matriarchctl why')
  quote((await ctl(cluster, ['why'])).stdout)
  const moved = await switchover(cluster)
  chapter('The result')
  say(memberTable(await settledRows(cluster)))
  for (const { isFine, text } of [kept, moved]) (isFine ? good : bad)(text)
  if (!kept.isFine || !moved.isFine) return false
  chapter('Next')
  say('  ./demo                 keeps such a cluster running, with its dashboard, for you to use and break')
  say('  docs/quick-start.md    sets one up on your own hosts')
  return true
}

/** One line of the result at the end of the tour. */
interface Result {
  readonly isFine: boolean
  readonly text: string
}

type Account = Findings & { readonly lost: number }

function costText(outageMs: number, { lost, acknowledged, twoWriters }: Account): string {
  const split = twoWriters.length > 0 ? '; two servers took writes at the same time' : ''
  return `writes stopped for ${seconds(outageMs)}, and ${lost} of ${acknowledged} acknowledged rows were lost${split}`
}

async function beginToWrite(cluster: Cluster): Promise<DrillClients> {
  chapter('A client begins to write, a row every 10 ms')
  const writer = await DrillClients.start(cluster)
  await watching(2500, () => `  ${writer.commits.length} rows acknowledged`)
  good(`${writer.commits.length} rows acknowledged so far; each number is remembered`)
  return writer
}

/** @returns the moment of the loss */
async function loseTheHost(cluster: Cluster, writer: DrillClients, old: Member): Promise<number> {
  await armedPrimary(cluster, LIMIT_MS)
  chapter(`The host of the primary, ${old.name}, loses power`)
  say(
    `  SIGKILL to its agent (pid ${old.agentPid}) and to its PostgreSQL (pid ${old.postmasterPid()}) with all its processes.`,
  )
  say(
    `  With fast_failover the replicas do not wait for its DCS lease (ttl ${TIMING.ttl} s): after 1.5 s without a heartbeat`,
  )
  say(
    `  they revoke its leader lock. If ${old.name} were only cut off, its lease guard would have suspended PostgreSQL by then.`,
  )
  const at = performance.now()
  await old.killHost()
  const next = await until('another server takes writes', LIMIT_MS, () => {
    progress(`  ${seconds(performance.now() - at)} without a primary`)
    return writer.commits.find((row) => row.sentAt > at && row.target !== old.name)
  })
  clear()
  await sleep(1500)
  await writer.stop()
  const leader = await cluster.healthy(LIMIT_MS)
  good(
    `${next.target} took over, on timeline ${(await leader.report())?.timeline}: writes stopped for ${seconds(writer.outageMs(at))}`,
  )
  say(memberTable(await settledRows(cluster)))
  return at
}

async function comeBack(cluster: Cluster, old: Member): Promise<void> {
  chapter(`${old.name} is switched on again`)
  say('  Its data directory is still that of a primary and may have rows that no replica has. It must not serve them.')
  const from = old.logSize()
  const startedAt = performance.now()
  await old.start()
  await cluster.healthy(LIMIT_MS)
  const log = old.logSince(from)
  const how = /running pg_rewind/.test(log)
    ? 'by pg_rewind'
    : 'without pg_rewind: its history was a part of the new one'
  good(`${old.name} streams from the new primary after ${seconds(performance.now() - startedAt)}, ${how}`)
  const said = log
    .split('\n')
    .filter((line) => /pg_rewind|Local timeline|primary_timeline|starting as a secondary/.test(line))
  if (said.length > 0) quote(said.slice(0, 6).join('\n'))
  say(memberTable(await settledRows(cluster)))
}

async function accountAfterLoss(writer: DrillClients, lostAt: number): Promise<Result> {
  chapter('Every acknowledged row is looked up')
  const found = await writer.findings(lostAt)
  tellAccount(found)
  const text = `Failover: ${costText(writer.outageMs(lostAt), found)}`
  return { isFine: found.lost === 0 && found.twoWriters.length === 0, text }
}

async function switchover(cluster: Cluster): Promise<Result> {
  const from = await cluster.healthy(LIMIT_MS)
  const to = cluster.members.find((member) => member !== from) ?? from
  chapter(`A switchover, as for maintenance: from ${from.name} to ${to.name}, with the client writing`)
  const writer = await DrillClients.start(cluster)
  await sleep(1500)
  const words = ['switchover', cluster.scope, '--leader', from.name, '--candidate', to.name, '--force']
  command(`matriarchctl ${words.join(' ')}`)
  const at = performance.now()
  const result = await ctl(cluster, words)
  quote(`${result.stdout}${result.stderr}`)
  if (result.code !== 0) {
    await writer.stop()
    return { isFine: false, text: `Switchover: the command ended with code ${result.code}` }
  }
  await until(`${to.name} takes writes`, LIMIT_MS, () =>
    writer.commits.find((row) => row.sentAt > at && row.target === to.name),
  )
  await sleep(1500)
  await writer.stop()
  await cluster.healthy(LIMIT_MS)
  good(`writes stopped for ${seconds(writer.outageMs(at))}`)
  const found = await writer.findings(at)
  tellAccount(found)
  const isFine = found.lost === 0 && found.twoWriters.length === 0
  return { isFine, text: `Switchover: ${costText(writer.outageMs(at), found)}` }
}

function tellAccount({ acknowledged, lost, unknown, twoWriters }: Account): void {
  const tell = lost === 0 ? good : bad
  const more = unknown.present ? ` (and ${unknown.present} more whose answer never arrived)` : ''
  tell(`${acknowledged} rows acknowledged, ${acknowledged - lost} found${more}, ${lost} lost`)
  if (twoWriters.length > 0) bad('two servers took writes at the same time: this is a bug')
}

async function watching(ms: number, text: () => string): Promise<void> {
  const end = performance.now() + ms
  while (performance.now() < end) {
    progress(text())
    await sleep(100)
  }
  clear()
}
