import { defineCommand, integer, variadic } from '../cli/command.ts'
import { Clusters, clusterNames } from '../dashboard/clusters.ts'

const pageAt = (path: string): string | null =>
  /^(clusters|[^/]+\/dashboard)$/.test(path) ? 'dashboard.html.gz' : null

/** Serves one page for all clusters of a DCS. */
export default defineCommand({
  description:
    'Serve a page for the browser on this machine that shows several clusters, the worst first: those that are named, or all that the DCS has in this namespace. Runs until Ctrl-C.',
  arguments: { clusters: variadic('CLUSTER_NAMES') },
  options: { port: integer('--port', 'Port on 127.0.0.1; any free one if it is not given') },
  async run(session, args, options) {
    const { terminal, tools, signal } = session
    const clusters = new Clusters(session, clusterNames(session, args.clusters))
    const opened = (url: string): void =>
      terminal.write(`Open this in a browser: ${url}clusters\nThe address contains the access token. Ctrl-C ends it.\n`)
    await tools.serve(
      { port: options.port ?? 0, pageAt, opened, answer: (request) => clusters.answer(request) },
      signal,
    )
  },
})
