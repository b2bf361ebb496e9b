/** The anchor that GitHub generates for a heading. */
export const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replaceAll(' ', '-')

/** @returns the text under each heading, with its subsections, by anchor. A repeated heading gets `-1`, as on GitHub. */
export function sectionsOf(page: string): ReadonlyMap<string, string> {
  const withoutCode = page.replace(/^ *```[^]*?^ *```$/gm, (block) => ' '.repeat(block.length))
  const headings = [...withoutCode.matchAll(/^(#+) (.*)$/gm)].map(({ 1: marks = '', 2: title = '', index }) => ({
    level: marks.length,
    anchor: anchorOf(title),
    index,
  }))
  return new Map(
    headings.map(({ level, anchor, index }, i) => {
      const repeats = headings.slice(0, i).filter((earlier) => earlier.anchor === anchor).length
      const next = headings.slice(i + 1).find((later) => later.level <= level)
      return [repeats === 0 ? anchor : `${anchor}-${repeats}`, page.slice(index, next?.index)]
    }),
  )
}

export function anchorsOf(page: string): ReadonlySet<string> {
  return new Set([...sectionsOf(page).keys(), ...[...page.matchAll(/<a id="([^"]+)">/g)].map(([, id = '']) => id)])
}
