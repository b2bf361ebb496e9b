import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { addConditional, type Environment } from './environment.ts'
import { type ConfigFiles, whyUnreadable } from './files.ts'
import { RESERVED_NAME } from './keys/member.ts'
import { withModernShapes } from './legacy.ts'
import { mergePatch } from './merge.ts'
import { readSecrets, type Secrets } from './secret-files.ts'
import type { Problem } from './types.ts'
import { compareCodePoints } from './yaml/code-points.ts'
import { withNamesAsText } from './yaml/texts.ts'
import { type Path, parseYaml, type RepeatedKey } from './yaml/yaml.ts'

/** One of the places that the local configuration was merged from, in the order of merging. */
export interface Source {
  /** The variable `PATRONI_CONFIGURATION` holds a whole document, and counts as a `file` whose path is that name. */
  readonly origin: { readonly kind: 'file'; readonly path: string } | { readonly kind: 'environment' }
  readonly document: JsonObject
  /** The paths of names and secrets that YAML reads differently from how they are written. */
  readonly ambiguous?: readonly Path[]
  readonly repeated?: readonly RepeatedKey[]
  /** The line of a key in that file; `null` for the environment. */
  lineOf(path: Path): number | null
}

/** The local configuration as merged, and where each part of it came from (spec configuration.md 2.1). */
export interface LocalConfiguration {
  /** The merged document, with legacy forms of sections translated into the current ones, and with the secrets from their files. */
  readonly document: JsonObject
  /** `written` is the document before the secrets' files were read. Only that may be printed or copied. */
  readonly secrets?: Omit<Secrets, 'document'> & { readonly written: JsonObject }
  readonly sources: readonly Source[]
  readonly environment: Environment
}

export type LocalOutcome =
  | { readonly kind: 'ok'; readonly local: LocalConfiguration }
  | { readonly kind: 'broken'; readonly problems: readonly Problem[]; readonly exitCode: 1 }

export interface LocalRequest {
  /** The path from the command line, if one was given. */
  readonly path: string | null
  readonly environment: Environment
  readonly files: ConfigFiles
  /** Whether the caller cannot do without the secret of this key. The error of a secret that is not needed appears only in `secrets.findings`. */
  readonly needsSecret?: (path: Path) => boolean
}

/**
 * Reads the local configuration (spec configuration.md 2.1). It is the file or directory at `path` merged with the `PATRONI_*` variables, or else
 * `PATRONI_CONFIGURATION`, or else the variables alone. This writes nothing, and checks only that the sources and the secrets' files can be read.
 */
export async function loadLocal(request: LocalRequest): Promise<LocalOutcome> {
  const { path, environment, files, needsSecret = () => true } = request
  let sources: readonly Source[]
  try {
    sources = await readSources(path, environment, files)
  } catch (error) {
    if (error instanceof Unloadable) return { kind: 'broken', problems: [error.problem], exitCode: 1 }
    throw error
  }
  // A null in a later source deletes a key. The first source is not applied as a patch, so a null there stays, and stands for an empty section.
  const [first, ...rest] = sources.map((source) => source.document)
  const merged = rest.reduce(mergePatch, first ?? {})
  const isFromConfigurationVariable = sources.some(
    ({ origin }) => origin.kind === 'file' && origin.path === CONFIGURATION_VARIABLE,
  )
  // No other variable applies to `PATRONI_CONFIGURATION`.
  const complete = isFromConfigurationVariable ? merged : addConditional(merged, environment.conditional)
  const written = withModernShapes(complete)
  const { document, ...secrets } = await readSecrets(written)
  const local = { document, secrets: { ...secrets, written }, sources, environment }
  const problems = secrets.findings
    .filter((one) => one.severity === 'fatal' && needsSecret(one.path))
    .map((one) => secretProblem(local, one))
  return problems.length > 0 ? { kind: 'broken', problems, exitCode: 1 } : { kind: 'ok', local }
}

/** Turns a finding about a secret's file into a problem that names the key and where it is set. */
export function secretProblem(local: LocalConfiguration, { path, message }: Secrets['findings'][number]): Problem {
  return problem(message, { key: path.join('.'), ...locate(local, path) })
}

/** The document that names the secrets' files instead of holding their content. */
export function asWritten(local: LocalConfiguration): JsonObject {
  return local.secrets?.written ?? local.document
}

/**
 * Refuses an empty configuration and the reserved member name (spec configuration.md 2.1, last paragraph).
 * @param missingPath the path from the command line if nothing exists there, and otherwise `null`
 */
export function minimalProblems(document: JsonObject, missingPath: string | null): Problem[] {
  if (Object.keys(document).length === 0) {
    const missing = missingPath === null ? [] : [problem(`configuration file ${missingPath} does not exist`)]
    return [...missing, problem('Config is empty.')]
  }
  if (document['name'] === RESERVED_NAME) return [problem(`Node 'name' can't be set to '${RESERVED_NAME}'`)]
  return []
}

/** The file and line of the last source that has the key, for messages about it. */
export function locate(
  local: LocalConfiguration,
  path: Path,
): { readonly file: string | null; readonly line: number | null } {
  const file = local.secrets?.files.get(path.join('.'))
  if (file !== undefined) return { file, line: null }
  for (const source of local.sources.toReversed()) {
    if (!holds(source.document, path)) continue
    if (source.origin.kind === 'file') return { file: source.origin.path, line: source.lineOf(path) }
    const variable = local.environment.origins.get(path.join('.'))
    return { file: variable ? `environment variable ${variable}` : 'environment', line: null }
  }
  return { file: null, line: null }
}

/** Formats a problem as one line, such as `patroni.yml:12: postgresql.listen: is not a string`. */
export function printProblem({ file, line, key, message }: Omit<Problem, 'severity'>): string {
  const place = file === null ? '' : line === null ? `${file}: ` : `${file}:${line}: `
  return `${place}${key === '' ? '' : `${key}: `}${message}`
}

function problem(message: string, at: Partial<Problem> = {}): Problem {
  return { severity: 'error', key: '', message, file: null, line: null, ...at }
}

/** Ends the loading at the first source that cannot be read. It is thrown and caught only within this file. */
class Unloadable extends Error {
  readonly problem: Problem
  constructor(found: Problem) {
    super(found.message)
    this.problem = found
  }
}

const CONFIGURATION_VARIABLE = 'PATRONI_CONFIGURATION'

async function readSources(
  path: string | null,
  environment: Environment,
  files: ConfigFiles,
): Promise<readonly Source[]> {
  const overlay: Source = { origin: { kind: 'environment' }, document: environment.document, lineOf: () => null }
  const paths = path === null ? null : await configurationFiles(path, files)
  if (paths !== null) {
    const sources: Source[] = []
    for (const one of paths) sources.push(parseSource(await reading(one, files.read(one)), one))
    return [...sources, overlay]
  }
  if (environment.configuration === null) return [overlay]
  return [parseSource(environment.configuration, CONFIGURATION_VARIABLE)]
}

/** The files to read, in order; `null` where the path does not exist. */
async function configurationFiles(path: string, files: ConfigFiles): Promise<readonly string[] | null> {
  switch (await reading(path, files.kind(path))) {
    case 'missing':
      return null
    case 'file':
      return [path]
    case 'other':
      throw new Unloadable(problem(`invalid config path: config path ${path} is neither directory nor file`))
    case 'directory': {
      const names = await reading(path, files.list(path))
      const fitting = names.filter((name) => name.endsWith('.yml') || name.endsWith('.yaml'))
      return fitting.sort(compareCodePoints).map((name) => `${path.replace(/(?<!\/)\/+$/, '')}/${name}`)
    }
  }
}

/** Turns an error of the file system into a problem that names the path. */
async function reading<T>(path: string, answer: Promise<T>): Promise<T> {
  try {
    return await answer
  } catch (error) {
    throw new Unloadable(problem(whyUnreadable(error), { file: path }))
  }
}

function parseSource(text: string, path: string): Source {
  const yaml = parseYaml(text)
  if (yaml.kind === 'error')
    throw new Unloadable(problem(`invalid YAML: ${yaml.message}`, { file: path, line: yaml.line, key: yaml.key }))
  const { value } = yaml
  if (!isObject(value)) throw new Unloadable(problem(`invalid config file ${path}: ${path} does not contain a dict`))
  const { document, ambiguous } = withNamesAsText(value, yaml)
  return {
    origin: { kind: 'file', path },
    document,
    ambiguous,
    repeated: yaml.repeated,
    lineOf: (key) => yaml.lineOf(key),
  }
}

function holds(document: JsonObject, path: Path): boolean {
  let value: Json | undefined = document
  for (const step of path) {
    if (typeof value !== 'object' || value === null || !Object.hasOwn(value, step)) return false
    value = (value as Readonly<Record<string | number, Json>>)[step]
  }
  return true
}
