import { withBody } from '../body.ts'
import { type Handler, withDetachedBudget } from '../call.ts'
import { json, text } from '../response.ts'

const RELOAD_LIMIT_MS = 30_000
const NONE = 'this agent manages no certificates'

/** `GET /certificates` returns the member's certificate and the CAs that it trusts. */
export const certificates: Handler = async (_request, { control }) => {
  const found = (await control.certificates?.read()) ?? NONE
  return typeof found === 'string' ? text(409, found) : json(200, { ...found })
}

/** `POST /certificates` replaces the certificate or the CAs, and answers when the member uses the new file. */
export const changeCertificates = withBody('required', async (body, call) => {
  const [[part, pem] = [], ...others] = Object.entries(body)
  if ((part !== 'certificate' && part !== 'authorities') || typeof pem !== 'string' || others.length > 0)
    return text(400, 'expected either certificate or authorities, as a text in PEM format')
  const { certificates } = call.control
  if (!certificates) return text(409, NONE)
  if (call.access === 'open') return text(409, 'certificates are replaced only where restapi has authentication')
  const refusal = await withDetachedBudget(call, RELOAD_LIMIT_MS, ({ signal }) =>
    certificates.change({ part, pem }, signal),
  )
  return refusal === null ? text(200, `${part} replaced`) : text(409, refusal)
})
