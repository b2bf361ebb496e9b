/** `matriarchctl` sends these escape sequences itself, to clear the screen or a line. */
export const CLEAR = { screen: '\u001b[2J\u001b[1;1H', line: '\r\u001b[K' } as const

/** Characters that move the cursor, change colours or titles, or turn the reading direction. */
const CONTROL_CHARACTERS = /[^\P{Cc}\n\t]|[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu

/**
 * Prevents terminal escape injection, because names and states come from the DCS, where others may write. Each control character except
 * newline and tab is replaced by one visible character, so that tables keep their width.
 */
export function withoutControlCharacters(text: string): string {
  return text.replace(CONTROL_CHARACTERS, '\ufffd')
}
