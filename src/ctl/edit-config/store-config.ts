import type { Version } from '../../cluster/keys/stored.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { type KeyTreeId, tryWriteConfig } from '../dcs/reading.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'

/** Replaces the dynamic configuration that was read at `version`. @throws {CtlError} */
export async function storeConfig(
  session: Session,
  place: KeyTreeId,
  document: JsonObject,
  version: Version | null,
): Promise<void> {
  const { description } = session.stores
  const written = await tryWriteConfig(session, place, document, version)
  if (written.kind === 'refused' && 'isFinal' in written)
    throw new CtlError(`${description} rejected the configuration: ${written.reason}`)
  if (written.kind === 'refused') throw new CtlError('Config modification aborted due to concurrent changes')
  if (written.kind === 'unknown')
    throw new CtlError(
      `${description} did not answer, the configuration may or may not have been changed: ${written.reason}`,
    )
}
