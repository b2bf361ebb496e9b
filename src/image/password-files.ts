/**
 * The container image accepts passwords in files (`*_FILE` variables). They are read here once before the agent starts, so that a missing or unusable
 * file ends the container before it touches any data.
 */
import type { JsonObject } from '../cluster/text/json.ts'
import { textAt } from '../config/document-path.ts'
import { SECRET_PATHS } from '../config/keys/all.ts'
import { isPublishedPassword } from '../config/published-passwords.ts'
import { readSecrets } from '../config/secret-files.ts'
import type { Finding } from '../config/sections/section.ts'
import { type ImageConfiguration, imageConfiguration } from './configuration.ts'
import type { ImageFacts } from './container.ts'
import type { Environment } from './variables.ts'

const ADMIN = 'PGPASSWORD_ADMIN'

/** The image's own variables for passwords, by the keys that they set. */
const VARIABLES: Readonly<Record<string, string>> = {
  'postgresql.authentication.superuser.password': 'PGPASSWORD_SUPERUSER',
  'postgresql.authentication.replication.password': 'PGPASSWORD_STANDBY',
  'restapi.routers.password': 'RESTAPI_ROUTER_PASSWORD',
  [ADMIN]: ADMIN,
}

const PUBLISHED = `${ADMIN}: is a published password, so a new cluster gets no admin role. Set one of your own`
const KMS_PREFIX = 'aws:kms:'
const NOT_DECRYPTED = `begins with ${KMS_PREFIX}, but the image decrypts nothing, so that text is the password. Decrypt it into a file: docs/image.md#passwords-in-files`

/** Works like `imageConfiguration`, and also refuses a password that cannot be read, and warns of one that is still encrypted. */
export async function configurationWithPasswordFiles(env: Environment, facts: ImageFacts): Promise<ImageConfiguration> {
  // The agent has no setting for the admin role's password. So it is wrapped in a one-key document, which the agent's `readSecrets` can resolve.
  const adminFile = env[`${ADMIN}_FILE`]
  const adminDocument = { [ADMIN]: env[ADMIN] ?? '', ...(adminFile ? { [`${ADMIN}_file`]: adminFile } : {}) }
  const admin = await readSecrets(adminDocument, [[ADMIN]])
  // The agent refuses to bootstrap with a published password of its own, but never sees this one. The container must
  // still start, because it may join a cluster that exists.
  const adminPassword = textAt(admin.document, [ADMIN])
  const isPublished = isPublishedPassword(adminPassword)
  const generated = imageConfiguration(
    { ...env, [ADMIN]: isPublished ? '' : adminPassword, [`${ADMIN}_FILE`]: '' },
    facts,
  )
  const document = generated.kind === 'files' ? generated.document : {}
  const unresolved = { ...document, ...adminDocument }
  const findings = [...admin.findings, ...(await readSecrets(document)).findings]
  const lines = (isFatal: boolean): readonly string[] =>
    findings
      .filter(({ severity }) => (severity === 'fatal') === isFatal)
      .map(({ path, message }: Finding) => `${sourceOf(path, unresolved, env)}: ${message}`)
  // This is only a warning, because a cluster may really have that password, and its new members must start too.
  const encrypted = [...SECRET_PATHS, [ADMIN]]
    .filter((path) => textAt(unresolved, path).startsWith(KMS_PREFIX))
    .map((path) => `${sourceOf(path, unresolved, env)}: ${NOT_DECRYPTED}`)
  const problems = lines(true)
  if (generated.kind === 'refused') return { kind: 'refused', problems: [...generated.problems, ...problems] }
  if (problems.length > 0) return { kind: 'refused', problems }
  return {
    ...generated,
    notes: [...generated.notes, ...lines(false), ...encrypted, ...(isPublished ? [PUBLISHED] : [])],
  }
}

/** Names the image's variable if the value of this key came from it, and otherwise the key. */
function sourceOf(path: readonly string[], unresolved: JsonObject, env: Environment): string {
  const key = path.join('.')
  const variable = `${VARIABLES[key.replace(/_file$/, '')]}${key.endsWith('_file') ? '_FILE' : ''}`
  return env[variable] === textAt(unresolved, path) ? variable : key
}
