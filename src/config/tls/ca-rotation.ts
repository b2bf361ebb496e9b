import type { JsonObject } from '../../cluster/text/json.ts'
import { textAt } from '../document-path.ts'
import { hostTls } from './certificate-change.ts'
import { certificatesIn, type FileTexts, isSignedBy } from './certificates.ts'

/**
 * Describes an unfinished CA rotation, or returns `null`. `rotate-ca` adds the new CA first and drops the old one last, so two CAs with this
 * cluster's name in the CA file show that it has not ended. CAs with other names were added by the user, and are ignored.
 */
export function unfinishedRotation(document: JsonObject, texts: FileTexts): { readonly signer: 'old' | 'new' } | null {
  const files = hostTls(document)
  if (!files) return null
  const prefix = `CN=${textAt(document, ['scope']).slice(0, 50)}`
  const ours = certificatesIn(texts.get(files.authorities) ?? '').filter(
    ({ subject }) => subject.startsWith(prefix) && / CA( \d{4}-\d\d-\d\d)?$/.test(subject),
  )
  const [own] = certificatesIn(texts.get(files.certificate) ?? '')
  const newest = ours.at(-1)
  if (ours.length < 2 || !own || !newest) return null
  return { signer: isSignedBy(own, newest) ? 'new' : 'old' }
}
