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

/** HEAD and OPTIONS only repeat the status of GET. */
const METHODS = ['get', 'post', 'put', 'patch', 'delete']

/** The routes of docs/openapi.yaml by tag. Aliases share one section. */
export function restReference(): string {
  const api = parse(readFileSync('docs/openapi.yaml', 'utf8')) as OpenApi
  const routes = Object.entries(api.paths).flatMap(([path, operations]) =>
    Object.entries(operations)
      .filter(([method]) => METHODS.includes(method))
      .map(([method, operation]) => ({
        name: `${method.toUpperCase()} ${path}`,
        tag: operation.tags[0],
        text: describe(operation, api),
      })),
  )
  const unlisted = routes.find(({ tag }) => !api.tags.some(({ name }) => name === tag))
  if (unlisted) throw new Error(`docs/openapi.yaml: ${unlisted.name} has an undeclared tag`)
  return api.tags
    .filter(({ name }) => name !== 'unrouted')
    .flatMap(({ name, description }) => {
      const own = routes.filter(({ tag }) => tag === name)
      const sections = [...new Set(own.map(({ text }) => text))].map((text) => {
        const names = own.filter((route) => route.text === text).map((route) => route.name)
        return `### ${names.join(', ')}\n\n${text}`
      })
      return [`## ${description}\n`, ...sections]
    })
    .join('\n')
}

function describe(operation: Operation, { components }: OpenApi): string {
  const isProtected = operation.security.some((scheme) => Object.keys(scheme).length > 0)
  const parameters = (operation.parameters ?? [])
    .map((one) => resolve(one, components.parameters))
    .map(({ name = '', description = '' }) => [code(name), description])
  const body = resolve(operation.requestBody?.content['application/json']?.schema ?? {}, components.schemas)
  const statuses = Object.entries(operation.responses)
    .filter(([status]) => status !== 'default')
    .map(([status, response]) => [status, resolve(response, components.responses).description ?? ''])
  return [
    `${operation.summary.replace(/\.?\s*$/, '.')}${isProtected ? ' **Protected.**' : ''}\n`,
    ...(parameters.length > 0 ? [table(['Parameter', 'Meaning'], parameters)] : []),
    ...(body.properties ? [fieldTable(body)] : []),
    table(['Status', 'Meaning'], statuses),
  ].join('\n')
}

function resolve<T extends Part>(part: T, known: Readonly<Record<string, T>>): T {
  const found = part.$ref === undefined ? part : known[part.$ref.split('/').at(-1) ?? '']
  if (!found) throw new Error(`docs/openapi.yaml: ${part.$ref} does not exist`)
  return found
}
