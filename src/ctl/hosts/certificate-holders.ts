/**
 * Gives the `certificates` command one way to read and replace any host's certificate and trusted CAs. A member is reached through its REST API, a
 * witness through its Raft port, and this host also through its files.
 */

import { raftAddressOf } from '../../cluster/keys/member.ts'
import { hostOf, splitHostPort } from '../../cluster/text/host-port.ts'
import { type JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { textAt } from '../../config/document-path.ts'
import { isWitness } from '../../config/sections/section-store.ts'
import {
  changeHostCertificates,
  type HostTls,
  hostTls,
  readHostCertificates,
  UNSUPPORTED_TLS_LAYOUT,
} from '../../config/tls/certificate-change.ts'
import type { CertificateChange, HostCertificates } from '../../ports/certificates.ts'
import { withBudget } from '../../ports/clock.ts'
import { errorText } from '../../postgres/files.ts'
import type { Host } from '../../system/host-files.ts'
import { raftStatus } from '../dcs/raft-group.ts'
import { clusterName, readSnapshot } from '../dcs/reading.ts'
import { allTargets, type Target } from '../dcs/snapshot.ts'
import { CtlError, SetupError } from '../errors.ts'
import { answerText, callMember, documentOf, hasStatus } from '../members/calls.ts'
import type { MemberAnswer, Session } from '../session.ts'

/** A host with its certificates as they were when the command began. */
export interface CertificateHost extends Host, HostCertificates {
  /** @throws {CtlError} */
  change(change: CertificateChange): Promise<void>
}

export interface LocalCertificateHost extends CertificateHost {
  readonly files: HostTls
}

export interface CertificateHosts {
  readonly present: readonly CertificateHost[]
  /** The reason for each host that cannot take part. */
  readonly absent: readonly string[]
}

/** How long to wait for a member to apply a certificate change. It is longer than the member waits for its own reload. */
const CHANGE_MS = 40_000
const RETRY_ADVICE = 'The members still trust each other; run the same command again'

/** Reads this host's certificates from its files, without an agent or a DCS. Throws a CtlError if that fails. */
export async function localCertificates({
  config,
  clock,
}: Pick<Session, 'config' | 'clock'>): Promise<LocalCertificateHost> {
  const { document, member } = config
  if (member === null && !isWitness(document))
    throw new SetupError("Run this command on a member's host, with its agent's configuration file")
  const name = textAt(document, ['name'])
  const files = hostTls(document)
  if (!files) throw new SetupError(`${name}: ${UNSUPPORTED_TLS_LAYOUT}`)
  const refuse = (error: unknown): never => {
    throw new CtlError(`${name}: ${errorText(error)}`)
  }
  return {
    name,
    files,
    address: splitHostPort(textAt(document, member ? ['postgresql', 'connect_address'] : ['raft', 'self_addr']), null)
      .host,
    ...(await readHostCertificates(files).catch(refuse)),
    async change(change) {
      const refusal = await changeHostCertificates(document, change, clock.wallMs()).catch(refuse)
      if (refusal !== null) refuse(refusal)
    },
  }
}

/** Reads the certificates of all hosts through their agents. A host that is down is reported only with the built-in Raft, which still lists it. */
export async function clusterCertificates(session: Session): Promise<CertificateHosts> {
  const listed = allTargets(await readSnapshot(session, clusterName(session, null), null))
  const group = session.stores.section === 'raft' ? (await raftStatus(session)).members : null
  const isAt = (target: Target, address: string): boolean =>
    raftAddressOf(target.member.data) === address || memberHost(target) === splitHostPort(address, null).host
  // Members outside the Raft group are left out, because the key of a removed host stays for `ttl`.
  const targets = listed.filter((target) => group?.some(({ address }) => isAt(target, address)) ?? true)
  const found: (CertificateHost | string)[] = []
  for (const target of targets) found.push(await memberCertificates(session, target))
  // A Raft member without a member key is a witness, or a member whose agent is down.
  const unlisted = (group ?? []).filter(({ address }) => !targets.some((target) => isAt(target, address)))
  for (const { address } of unlisted) found.push(await witnessCertificates(session, address))
  return {
    present: found.filter((one) => typeof one !== 'string'),
    absent: found.filter((one) => typeof one === 'string'),
  }
}

/** Asks the witness at this Raft address for its certificates. A returned text says why it cannot take part. */
async function witnessCertificates({ raft, clock, signal }: Session, at: string): Promise<CertificateHost | string> {
  const ask = async (change?: CertificateChange): Promise<JsonObject | string> => {
    const request = { do: 'certificates', ...change } as const
    const asked = await withBudget(clock, CHANGE_MS, signal, (budget) => raft.ask(at, request, budget))
    return asked.kind === 'answer' ? asked.body : asked.reason
  }
  const answer = await ask()
  if (typeof answer === 'string') return `${at}: it is down (${answer})`
  const { name, certificate, authorities, failed } = answer
  if (typeof certificate !== 'string' || typeof authorities !== 'string')
    return `${at}: it has no member key, and does not answer as a witness (${textForm(failed)})`
  const address = splitHostPort(at, null).host
  return {
    name: typeof name === 'string' && name !== '' ? name : address,
    address,
    certificate,
    authorities,
    async change(change) {
      const done = await ask(change)
      const reason = typeof done === 'string' ? done : done['failed']
      if (reason !== undefined) throw new CtlError(`${at}: ${textForm(reason)}. ${RETRY_ADVICE}`)
    },
  }
}

export function memberHost({ member }: Pick<Target, 'member'>): string {
  return hostOf(member.data.apiUrl ?? '') ?? ''
}

/** Asks a member's agent for its certificates. A returned text says why it cannot take part. */
async function memberCertificates(session: Session, target: Target): Promise<CertificateHost | string> {
  const { name } = target
  const endpoint = 'certificates'
  const answer = await callMember(session, target, { method: 'GET', endpoint, needsCredentials: true })
  const body = documentOf(answer)
  const { certificate, authorities } = body ?? {}
  // Patroni treats the unknown path as a health check.
  if (typeof certificate !== 'string' || typeof authorities !== 'string')
    return `${name}: ${body ? 'Patroni runs it; see matriarchctl migrate' : reasonOf(answer)}`
  return {
    name,
    address: memberHost(target),
    certificate,
    authorities,
    async change({ part, pem }) {
      const done = await callMember(session, target, {
        method: 'POST',
        endpoint,
        body: { [part]: pem },
        limitMs: CHANGE_MS,
      })
      if (!hasStatus(done, 200)) throw new CtlError(`${name}: ${reasonOf(done)}. ${RETRY_ADVICE}`)
    },
  }
}

function reasonOf(answer: MemberAnswer): string {
  return answer.kind === 'answered' ? `${answerText(answer.body)} (status ${answer.status})` : answer.reason
}
