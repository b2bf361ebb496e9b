import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { code, table } from './markdown.ts'
import { fieldTable, type Schema } from './schema-fields.ts'

/** A parameter or a response. */
interface Part {
  readonly $ref?: string
  readonly name?: string
  readonly description?: string
}

interface Operation {
  readonly tags: readonly string[]
  readonly summary: string
  readonly parameters?: readonly Part[]
  readonly security: readonly object[]
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema?: Schema }>> }
  readonly responses: Readonly<Record<string, Part>>
}

interface OpenApi {
  readonly tags: readonly { readonly name: string; readonly description: string }[]
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: {
    readonly parameters: Readonly<Record<string, Part>>
    readonly responses: Readonly<Record<string, Part>>
    readonly schemas: Readonly<Record<string, Schema>>
  }
}

type Row = readonly [name: string, meaning: string]

/** HEAD and OPTIONS only repeat the status of GET. */
const METHODS = ['get', 'post', 'put', 'patch', 'delete']

/** The introduction of the page gives these answers once, for all protected routes. */
const REFUSALS = ['#/components/responses/Unauthorized', '#/components/responses/Forbidden']

/** The introduction gives these answers once too. */
const GENERAL = [
  'The request has neither Content-Length nor chunked encoding',
  'The body is larger than 2 MiB',
  'The DCS did not answer within retry_timeout',
]

/** Only Matriarch's own programs call these routes, so the page names them and openapi.yaml describes them. */
const INTERNAL = [
  'GET /probe',
  'GET /warm',
  'POST /warm',
  'GET /routing',
  'POST /routing',
  'GET /routing-status',
  'POST /peer-lease',
  'POST /failsafe',
  'DELETE /failsafe',
  'POST /citus',
  'POST /mpp',
  'GET /checkup',
  'GET /dashboard/member',
  'GET /dashboard/journal',
  'POST /dashboard',
  'GET /backup-storage',
  'POST /backup-storage',
  'POST /rejoin-check',
  'POST /upgrade',
]

interface Route {
  /** The method and the path, followed by those of its aliases. */
  readonly names: readonly string[]
  readonly operation: Operation
}

/** The routes of docs/openapi.yaml by tag. Aliases share one section, or one row among the health checks. */
export function restReference(): string {
  const api = parse(readFileSync('docs/openapi.yaml', 'utf8')) as OpenApi
  const all = Object.entries(api.paths).flatMap(([path, operations]) =>
    Object.entries(operations)
      .filter(([method]) => METHODS.includes(method))
      .map(([method, operation]) => ({
        name: `${method.toUpperCase()} ${path}`,
        operation,
        text: describe(operation, api),
      })),
  )
  const unlisted = all.find(({ operation }) => !api.tags.some(({ name }) => name === operation.tags[0]))
  if (unlisted) throw new Error(`docs/openapi.yaml: ${unlisted.name} has an undeclared tag`)
  const gone = INTERNAL.find((route) => !all.some(({ name }) => name === route))
  if (gone) throw new Error(`docs/openapi.yaml lacks ${gone}`)
  return api.tags
    .filter(({ name }) => name !== 'unrouted')
    .flatMap(({ name: tag, description }) => {
      const own = all.filter(({ name, operation }) => operation.tags[0] === tag && !INTERNAL.includes(name))
      const routes = [...new Map(own.map((route) => [route.text, route.operation]))].map(([text, operation]) => ({
        names: own.filter((route) => route.text === text).map(({ name }) => name),
        operation,
      }))
      const section = ({ names, operation }: Route): string => `### ${names.join(', ')}\n\n${describe(operation, api)}`
      const others = `[openapi.yaml](openapi.yaml) describes what only Matriarch's own programs call: ${INTERNAL.map(code).join(', ')}.\n`
      return [
        `## ${description}\n`,
        ...(tag === 'peer' ? [others] : []),
        ...(tag === 'health' ? healthChecks(routes, api) : routes.map(section)),
      ]
    })
    .join('\n')
}

/** The health checks differ only in their condition, and share their parameters and answers. */
function healthChecks(routes: readonly Route[], api: OpenApi): readonly string[] {
  const distinct = (rows: readonly Row[]): readonly Row[] => [...new Map(rows.map((row) => [row.join(), row])).values()]
  const rows = routes.map(({ names, operation }) => [
    names.map(code).join(', '),
    operation.summary.replace(/^Health check: /, ''),
    parametersOf(operation, api)
      .map(([name]) => name)
      .join(', '),
  ])
  return [
    table(['Route', 'Condition', 'Parameters'], rows),
    table(['Parameter', 'Meaning'], distinct(routes.flatMap(({ operation }) => parametersOf(operation, api)))),
    statusList(distinct(routes.flatMap(({ operation }) => statusesOf(operation, api)))),
  ]
}

function describe(operation: Operation, api: OpenApi): string {
  const parameters = parametersOf(operation, api)
  const body = resolve(operation.requestBody?.content['application/json']?.schema ?? {}, api.components.schemas)
  return [
    `${operation.summary.replace(/\.?\s*$/, '.')}${isProtected(operation) ? ' **Protected.**' : ''}\n`,
    ...(parameters.length > 0 ? [table(['Parameter', 'Meaning'], parameters)] : []),
    ...(body.properties ? [fieldTable(body)] : []),
    statusList(statusesOf(operation, api)),
  ].join('\n')
}

const statusList = (statuses: readonly Row[]): string =>
  statuses.map(([status, meaning]) => `- **${status}** ${meaning.replace(/\.?\s*$/, '.')}\n`).join('')

const isProtected = ({ security }: Operation): boolean => security.some((scheme) => Object.keys(scheme).length > 0)

const parametersOf = ({ parameters = [] }: Operation, { components }: OpenApi): readonly Row[] =>
  parameters
    .map((one) => resolve(one, components.parameters))
    .map(({ name = '', description = '' }) => [code(name), description])

const statusesOf = (operation: Operation, { components }: OpenApi): readonly Row[] =>
  Object.entries(operation.responses)
    .filter(([status, { $ref = '' }]) => status !== 'default' && !(isProtected(operation) && REFUSALS.includes($ref)))
    .map(([status, response]): Row => [status, resolve(response, components.responses).description ?? ''])
    .filter(([, meaning]) => !GENERAL.includes(meaning))

function resolve<T extends Part>(part: T, known: Readonly<Record<string, T>>): T {
  const found = part.$ref === undefined ? part : known[part.$ref.split('/').at(-1) ?? '']
  if (!found) throw new Error(`docs/openapi.yaml: ${part.$ref} does not exist`)
  return found
}
