/** A longer log message is shortened. Only the output of a program, or the answer of a server that is not a member, gets this long. */
const LENGTH_MAX = 8_000
/** This many characters at the end of a shortened message are kept, because an error is often stated there. */
const END_LENGTH = 2_000

/** Cuts out the middle of what is too long for a log. */
export function shortened(text: string): string {
  const leftOut = text.length - LENGTH_MAX
  if (leftOut <= 0) return text
  const start = text.slice(0, LENGTH_MAX - END_LENGTH)
  return `${start} [${leftOut} characters left out] ${text.slice(-END_LENGTH)}`
}

/**
 * Prevents log injection. Messages repeat text from requests and peers, but an escape sequence must not reach the terminal, and a newline
 * in a name must not forge a record. So control characters are written as `\x1b`, and every line but the first is indented.
 */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (c) => {
    if (c === '\n') return '\n  '
    const code = c.charCodeAt(0)
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16)}`
  })
}

/** Matches control characters except the tab, Unicode line separators, bidirectional controls, and a newline that no space follows. */
const UNPRINTABLE = /(?![\t\n])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]|\n(?! )/gu
