import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { inOneLine } from '../../cluster/text/values.ts'
import { ServerRefused } from '../../upgrade/server.ts'
import { binDirFor } from '../backups/restoring.ts'
import { defineCommand, optional, text, texts } from '../cli/command.ts'
import { clusterName, readOwnGroup } from '../dcs/reading.ts'
import { CtlError, messageOf, UsageError } from '../errors.ts'
import { type UndoSummary, writeUndoScript } from '../undo/undo-script.ts'
import { LeaderServer, leaderServer } from '../upgrade/leader-server.ts'

const IDENTITY = "SELECT system_identifier, current_setting('server_version_num')::int / 10000 FROM pg_control_system()"

export default defineCommand({
  description:
    'Writes an SQL script with what a copy made by clone has and the cluster lacks, for some tables: definitions, rows, and the ' +
    'constraints, views and grants that depended on them. It changes neither server. Run it as the user of the server.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    from: text('--from', 'Data directory of the running copy', 'PATH'),
    database: text('-d, --dbname', 'The database of the tables'),
    tables: texts('-t, --table', 'A table, written as in SQL; can be repeated', 'TABLE'),
    output: text('-o, --output', 'The script to write; it must not exist', 'FILE'),
    binDir: text('--bin-dir', 'Where pg_dump is', 'PATH'),
  },
  async run(session, args, { from, database, tables, output, binDir }) {
    if (from === null || database === null || tables.length === 0 || output === null)
      throw new UsageError('Give --from, --dbname, --table and --output.')
    if (existsSync(output)) throw new CtlError(`${output} exists: name another file`)
    const cluster = clusterName(session, args.cluster)
    const group = await readOwnGroup(session, cluster)
    const production = leaderServer(session, cluster, group)
    const [port = '', host = ''] = await readFile(join(from, 'postmaster.pid'), 'utf8').then(
      (content) => content.split('\n').slice(3),
      (error: unknown) => Promise.reject(new CtlError(`No copy runs in ${from}: ${messageOf(error)}`)),
    )
    const copy = new LeaderServer(session, { ...production.login, host, port, security: {} })
    try {
      const [[copyId, major] = []] = await copy.rows(database, IDENTITY).catch((error: unknown) => {
        throw new CtlError(
          `The copy's database cannot be read: ${messageOf(error)}. If clone had --database, that has to name this one`,
        )
      })
      const [[productionId] = []] = await production.rows(database, IDENTITY)
      if (copyId !== productionId)
        throw new CtlError(`${from} is a copy of another cluster, or from before a major upgrade`)
      const programs = await binDirFor(String(major), binDir, session)
      const request = {
        copy,
        production,
        database,
        tables,
        output: resolve(output),
        binDir: programs,
        signal: session.signal,
      }
      session.terminal.write(summaryText(await writeUndoScript(request), request.output))
    } catch (error) {
      throw error instanceof ServerRefused ? new CtlError(`No script was written: ${error.message}`) : error
    } finally {
      copy.close()
      production.close()
    }
  },
})

function summaryText({ missing, merged, changed, unlogged }: UndoSummary, output: string): string {
  return [
    ...missing.map(({ title }) => `Creates ${title}`),
    ...merged.map(({ name }) => `Inserts the rows that ${name} lacks`),
    ...unlogged.map((name) => `WARNING: ${name} is unlogged, so no backup has its rows`),
    ...changed.map(
      ({ title }) =>
        `WARNING: ${title} depended on a dropped object. Compare its columns, defaults and checks with the copy`,
    ),
    `Nothing was changed. Read ${output}, then run it on the primary with psql -f, in that database`,
  ]
    .map((line) => `${inOneLine(line, 1000)}\n`)
    .join('')
}
