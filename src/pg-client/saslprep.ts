import { saslprep } from '@mongodb-js/saslprep'

/**
 * The text that PostgreSQL and libpq hash for SCRAM: the password after SASLprep (RFC 4013), or the password itself if
 * SASLprep refuses it. The library's tables cost memory, so programs that keep running load this file at first use.
 */
export function saslPrepared(password: string): string {
  // PostgreSQL looks for forbidden characters before it normalizes, and the library afterwards, so they would disagree
  // on passwords such as "ᵃb". The library has no option for that, so its normalization is suspended for this one call.
  const normalize: unknown = Reflect.get(String.prototype, 'normalize')
  Reflect.set(String.prototype, 'normalize', Reflect.get(String.prototype, 'toString'))
  let mapped: string
  try {
    mapped = saslprep(password)
  } catch {
    return password
  } finally {
    Reflect.set(String.prototype, 'normalize', normalize)
  }
  return mapped.normalize('NFKC')
}
