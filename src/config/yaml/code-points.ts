/** Compares two texts by code points. File names and keys are sorted this way wherever a user can see the order. */
export function compareCodePoints(a: string, b: string): number {
  const left = Array.from(a, (c) => c.codePointAt(0) ?? 0)
  const right = Array.from(b, (c) => c.codePointAt(0) ?? 0)
  const i = left.findIndex((point, at) => point !== right[at])
  return i < 0 ? left.length - right.length : (left[i] ?? -1) - (right[i] ?? -1)
}
