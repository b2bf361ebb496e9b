import { isObject, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { later } from '../../cluster/time.ts'
import { readSecrets } from '../../config/secret-files.ts'
import { parseYaml } from '../../config/yaml/yaml.ts'
import { readAtMost } from '../../files/read.ts'
import { createHttpClient } from '../../http/client.ts'
import { loadTls, NO_TLS_FILES } from '../../http/tls.ts'
import type { Clock } from '../../ports/clock.ts'

const LIMIT_MS = 5000
const GRACE_MS = 500
const CONNECT_MS = 1000

/**
 * Implements `matriarch router hold PATRONI_YML URL…`, which Patroni runs as its `before_stop` script. It asks the routers to hold their
 * clients, and returns when they do. It must never prevent the stop, so it only prints what goes wrong.
 */
export async function holdClients(
  file: string,
  routers: readonly string[],
  { clock, say }: { readonly clock: Clock; readonly say: (line: string) => void },
): Promise<void> {
  const parsed = parseYaml(await readAtMost(file).then(String, () => ''))
  const document = parsed.kind !== 'error' && isObject(parsed.value) ? parsed.value : {}
  const scope = process.env['PATRONI_SCOPE'] ?? document['scope']
  const member = process.env['PATRONI_NAME'] ?? document['name']
  if (typeof scope !== 'string' || typeof member !== 'string') {
    say(`${file}: no "scope" and "name" can be read there: clients do not wait`)
    return
  }
  const secrets = await readSecrets(document, [
    ['restapi', 'routers', 'password'],
    ['restapi', 'authentication', 'password'],
  ])
  for (const { path, message } of secrets.findings) say(`${file}: ${path.join('.')}: ${message}`)
  const http = createHttpClient(
    {
      userAgent: 'matriarch-router',
      tls: () => loadTls(NO_TLS_FILES, 'none'),
      credentials: credentialsOf(secrets.document),
    },
    clock,
  )
  const ask = async (router: string): Promise<void> => {
    const answer = await http.request(
      {
        method: 'POST',
        url: new URL('/hold', router),
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ scope, member, limit_ms: LIMIT_MS }),
      },
      {
        deadline: later(clock.now(), LIMIT_MS + GRACE_MS),
        connectMs: CONNECT_MS,
        signal: new AbortController().signal,
      },
    )
    say(`${router}: ${answer.kind === 'failed' ? answer.reason : answer.body.trim()}`)
  }
  await Promise.all(routers.map(ask))
  http.close()
}

const User = s.object({ username: s.text, password: s.text })

/** Prefers the unprivileged user for routers, if the file has one. */
function credentialsOf(document: JsonObject): s.Output<typeof User> | null {
  const { routers, authentication } = sectionOf(document, 'restapi')
  return s.read(User, routers) ?? s.read(User, authentication)
}
