/** A segment's name has eight hexadecimal digits each for its timeline, and for the upper and the lower part of its number. */
export const SEGMENT_NAME = /^[0-9A-F]{24}$/

/** Every WAL segment size is a multiple of this. */
export const LEAST_SEGMENT_BYTES = 2 ** 20

/**
 * Returns the position at which a segment begins.
 * @param file a name that begins with the name of a segment
 */
export function segmentStart(file: string, segmentBytes: number): number {
  return Number.parseInt(file.slice(8, 16), 16) * 2 ** 32 + Number.parseInt(file.slice(16, 24), 16) * segmentBytes
}

/** Returns the number of a segment, counted from the beginning of the WAL, or `null` if the file is no segment. */
export function segmentNumber(file: string | undefined, segmentBytes: number): number | null {
  return file && SEGMENT_NAME.test(file.slice(0, 24)) ? segmentStart(file, segmentBytes) / segmentBytes : null
}

export function segmentName(timelineId: string, number: number, segmentBytes: number): string {
  const perFile = 2 ** 32 / segmentBytes
  const hex = (part: number): string => part.toString(16).toUpperCase().padStart(8, '0')
  return `${timelineId}${hex(Math.floor(number / perFile))}${hex(number % perFile)}`
}
