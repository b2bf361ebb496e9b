// What etcd says about its servers, in both versions of its API.
import * as v from 'valibot'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { isTruthy } from '../../cluster/text/values.ts'

export type EtcdMember = s.Output<typeof EtcdMember>
export const EtcdMember = s.lazy(() => {
  const urls = v.pipe(s.listOf(s.text), v.transform(validUrls))
  return s.object({
    /** Version 3 of the API gives a decimal `ID`, and version 2 a hexadecimal `id`. */
    ID: s.orNull(v.pipe(s.text, v.digits())),
    id: s.or(s.text, ''),
    isLearner: s.or(s.parsed(s.boolean, isTruthy), false),
    clientURLs: s.or(urls, []),
    peerURLs: s.or(urls, []),
  })
})

export const EtcdMembers = s.lazy(() => s.goodItems(EtcdMember))
export const MemberList = s.lazy(() => s.object({ members: s.or(EtcdMembers, []) }))

const Versions = s.lazy(() => s.object({ etcdserver: s.or(s.text, ''), etcdcluster: s.or(s.text, '') }))

/** @param body of `GET /version`: `{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}` */
export function readVersions(body: string): s.Output<typeof Versions> {
  return s.readFields(Versions, parseJson(body))
}

/** The HTTP and HTTPS URLs among these texts, without a slash at their end. */
export function validUrls(texts: string[]): string[] {
  return texts
    .filter((url) => /^https?:\/\//.test(url) && URL.canParse(url))
    .map((url) => url.replace(/(?<!\/)\/+$/, ''))
}

/**
 * If etcd's member list was fetched over TLS, only its https URLs are used, whatever else the servers advertise. If it has none, `listedBy` is used,
 * the URL from which the list came.
 */
export function withoutDowngrade(urls: readonly string[], listedBy: string): string[] {
  if (urls.length === 0 || !listedBy.startsWith('https:')) return [...urls]
  const secure = urls.filter((url) => url.startsWith('https:'))
  return secure.length > 0 ? secure : [listedBy]
}
