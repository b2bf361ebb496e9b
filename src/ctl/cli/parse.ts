import { CommanderError, Command as Parser, Option as ParserOption } from 'commander'
import { UsageError } from '../errors.ts'
import type { Arguments, Given, Options } from './command.ts'

export interface Parsed<O extends Options> {
  readonly options: Given<O>
  readonly operands: readonly string[]
  readonly help: boolean
}

/**
 * Splits a command line into options and operands and reads the options.
 * @param stopAtOperand everything from the first operand on is left to the subcommand
 * @throws {UsageError}
 */
export function parseOptions<O extends Options>(
  declared: O,
  argv: readonly string[],
  stopAtOperand: boolean,
): Parsed<O> {
  const texts = new Map<string, string[]>()
  let help = false
  const parser = new Parser()
    .exitOverride()
    .configureOutput({ writeErr: () => undefined })
    .passThroughOptions(stopAtOperand)
  // Commander only splits the words. Each option's own `read` converts its texts below. An option without a `metavar` takes no value.
  const declareOption = (name: string, metavar: string | null, seen: (value: string) => void): void => {
    const option = new ParserOption(metavar === null ? name : `${name} <value>`)
    parser.addOption(option)
    parser.on(`option:${option.name()}`, (value: string | undefined) => seen(value ?? ''))
  }
  declareOption('--help', null, () => {
    help = true
  })
  for (const [key, option] of Object.entries(declared)) {
    const given: string[] = []
    texts.set(key, given)
    for (const name of option.names) declareOption(name, option.metavar, (value) => given.push(value))
  }
  const { operands, unknown } = splitArguments(parser, argv)
  const unknownOption = unknown[0]
  if (unknownOption !== undefined) throw unknownOptionError(unknownOption, declared)
  const options: Record<string, unknown> = {}
  if (!help) for (const [key, option] of Object.entries(declared)) options[key] = option.read(texts.get(key) ?? [])
  return { options: options as Given<O>, operands, help }
}

function splitArguments(parser: Parser, argv: readonly string[]): ReturnType<Parser['parseOptions']> {
  try {
    return parser.parseOptions([...argv])
  } catch (error) {
    // An option can lack its value only if it is the last word of the command line, so the message names that word.
    if (error instanceof CommanderError && error.code === 'commander.optionMissingArgument')
      throw new UsageError(`Option '${argv.at(-1)}' requires an argument.`)
    throw error
  }
}

function unknownOptionError(given: string, declared: Options): UsageError {
  const [name = given] = given.split('=', 1)
  const known = Object.values(declared).some((option) => option.metavar === null && option.names.includes(name))
  return new UsageError(known ? `Option '${name}' does not take a value.` : `No such option: ${name}`)
}

/**
 * Hands the operands to the declared arguments; a variadic one takes what the others leave.
 * @throws {UsageError}
 */
export function readArguments(declared: Arguments, operands: readonly string[]): Record<string, unknown> {
  const entries = Object.entries(declared)
  const left = [...operands]
  const read: Record<string, unknown> = {}
  for (const [index, [key, argument]] of entries.entries()) {
    const laterArguments = entries.length - index - 1
    const given = left.splice(0, argument.kind === 'variadic' ? left.length - laterArguments : 1)
    if (argument.kind === 'required' && given.length === 0)
      throw new UsageError(`Missing argument '${argument.metavar}'.`)
    read[key] = argument.read(given)
  }
  if (left.length === 0) return read
  throw new UsageError(`Got unexpected extra argument${left.length > 1 ? 's' : ''} (${left.join(' ')})`)
}
