import type { Json } from '../../cluster/text/json.ts'
import { object, read } from '../../cluster/text/schema.ts'
import { Checkup } from '../../ports/checkup.ts'

/** Returns `null` if the document is no checkup, because Patroni answers an unknown path with its status. */
export function readCheckup(document: Json | undefined): Checkup | null {
  return read(object({ checkup: Checkup }), document)?.checkup ?? null
}
