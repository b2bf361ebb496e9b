/** What the tool does to a terminal itself. Everything else that it prints is text. */
export const CLEAR = { screen: '\u001b[2J\u001b[1;1H', line: '\r\u001b[K' } as const

/** Characters that move the cursor, change colours or titles, or turn the reading direction. */
const ACTS = /[^\P{Cc}\n\t]|[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu

/**
 * Text for a terminal. Names and states come from the store, where others may write: what would act on the terminal is shown
 * as one character in its place, so that tables keep their width.
 */
export function visible(text: string): string {
  return text.replace(ACTS, '\ufffd')
}
