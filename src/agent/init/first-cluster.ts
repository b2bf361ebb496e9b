// `matriarch init --standby-of` creates a standby cluster of an existing one, the "first cluster". The standby needs that cluster's passwords,
// settings and CA, which this file reads.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isObject, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import { loadCache } from '../../config/cache.ts'
import { textAt } from '../../config/document-path.ts'
import { withSecrets } from '../../config/secret-files.ts'
import { isWitness } from '../../config/sections/section-store.ts'
import { certificatesIn } from '../../config/tls/certificates.ts'
import { parseYaml } from '../../config/yaml/yaml.ts'
import { readAtMost } from '../../files/read.ts'
import { readAuthorities } from '../../system/host-certificates.ts'
import { TLS_FILES } from '../../system/host-files.ts'

/** The cluster that a new standby cluster follows. Its files are only read. */
export interface FirstCluster {
  /** The path of the member's file that was read. */
  readonly path: string
  /** That file, with the passwords in place of keys such as `password_file`. */
  readonly file: JsonObject
  readonly dynamic: JsonObject
  /** The PostgreSQL version of this host's data. If the host has no data, it is `null` and `dynamic` is the file's `bootstrap.dcs`. */
  readonly major: string | null
  /** The members that the files name. */
  readonly names: readonly string[]
  /** The CAs that this member trusts. */
  readonly authorities: string
}

interface MemberFile {
  readonly path: string
  readonly file: JsonObject
}

const FILE = 'patroni.yml'

/**
 * Reads the cluster that the new standby cluster is to follow. It prefers the files of a member on this host, which have the current passwords, hosts
 * and settings, to the directory that `init` wrote when that cluster was created. Throws with the reason if neither can be used.
 * @param directory the directory that `init` wrote, with a folder for each member
 * @param configDir where a member on this host has its files
 * @param ca the directory of `--ca`
 */
export async function readFirstCluster(directory: string, configDir: string, ca: string): Promise<FirstCluster> {
  if (!existsSync(join(directory, TLS_FILES.ca)))
    throw new Error(`--standby-of ${directory}: expected the directory that matriarch init wrote, with ${TLS_FILES.ca}`)
  const folders = readdirSync(directory).sort()
  const initFiles = (await Promise.all(folders.map((name) => memberIn(join(directory, name))))).flat()
  const [first] = initFiles.filter(({ file }) => !isWitness(file))
  const local = (await memberIn(configDir)).find(
    ({ file }) => !isWitness(file) && (!first || file['scope'] === first.file['scope']),
  )
  const member = local ?? first
  if (!member)
    throw new Error(
      `neither ${join(directory, 'NAME', FILE)} nor ${join(configDir, FILE)} is the file of a server: run the command on a server of the first cluster`,
    )
  const { path } = member
  const file = await withSecrets(member.file)
  const authorities = readAuthorities(dirname(path))
  const offered = certificatesIn(readAuthorities(ca))
  if (!certificatesIn(authorities).some((trusted) => offered.some(({ raw }) => raw.equals(trusted.raw))))
    throw new Error(`the member of ${path} does not trust the CA in ${ca}: pass --ca with the cluster's present CA`)
  const bootstrap = sectionOf(file, 'bootstrap')
  const listed = Array.isArray(bootstrap['members']) ? bootstrap['members'] : []
  const names = [...listed, ...[member, ...initFiles].map((one) => one.file['name'])].map(String)
  const present = local ? await readLiveState(textAt(file, ['postgresql', 'data_dir'])) : null
  return { path, file, names, authorities, ...(present ?? { dynamic: sectionOf(bootstrap, 'dcs'), major: null }) }
}

/** Reads the directory's patroni.yml. The list is empty if there is none. */
async function memberIn(directory: string): Promise<readonly MemberFile[]> {
  const path = join(directory, FILE)
  if (!statSync(directory, { throwIfNoEntry: false })?.isDirectory()) return []
  // Unlike `existsSync`, this throws if access is denied, so that the outdated files from `init` are never used in place of a member's unreadable
  // ones.
  if (!statSync(path, { throwIfNoEntry: false })) return []
  const parsed = parseYaml(String(await readAtMost(path)))
  if (parsed.kind === 'error')
    throw new Error(`${path} is not valid YAML in line ${parsed.line ?? 1}: ${parsed.message}`)
  if (!isObject(parsed.value)) throw new Error(`${path}: expected a mapping`)
  return [{ path, file: parsed.value }]
}

/** Reads the dynamic configuration that the agent has cached in the data directory, and the data's version. Returns `null` without such a cache. */
async function readLiveState(dataDir: string): Promise<Pick<FirstCluster, 'dynamic' | 'major'> | null> {
  const cache = await loadCache(dataDir)
  if (cache.kind === 'unreadable') throw new Error(cache.reason)
  if (cache.kind === 'none') return null
  return { dynamic: cache.document, major: readFileSync(join(dataDir, 'PG_VERSION'), 'utf8').trim() }
}
