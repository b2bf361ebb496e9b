import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { certificatesIn, isSignedBy } from '../../config/tls/certificates.ts'
import { checkSigner } from '../../system/host-certificates.ts'
import { renewedHostCertificate, TLS_FILES } from '../../system/host-files.ts'
import { prettyTable } from '../../terminal/pretty.ts'
import { defineCommand, flag, text, word } from '../cli/command.ts'
import { clusterName } from '../dcs/reading.ts'
import { CtlError, failUnchanged } from '../errors.ts'
import {
  type Authority,
  BOTH_AUTHORITIES,
  DAYS_OPTION,
  isTrusted,
  mustBeTrusted,
  readAuthority,
  readOrCreateAuthority,
  validityDays,
} from '../hosts/authority.ts'
import {
  type CertificateHost,
  type CertificateHosts,
  clusterCertificates,
  localCertificates,
} from '../hosts/certificate-holders.ts'
import type { Session } from '../session.ts'
import { requireYes } from '../term/prompts.ts'

export default defineCommand({
  description:
    "Show when the members' certificates expire (status), sign them again (renew), or move them to a new CA (rotate-ca). " +
    "Nothing restarts, and no key leaves its host. Run it on a member's host.",
  arguments: { action: word(['status', 'renew', 'rotate-ca']) },
  options: {
    ca: text(
      '--ca',
      'Directory with ca.crt and ca.key. rotate-ca creates it with a new CA if it does not exist',
      'DIRECTORY',
    ),
    days: DAYS_OPTION,
    local: flag('--local', "Change only this host's files, without its agent: for certificates that have expired"),
    force: flag('--force', 'Do not ask whether the clients trust the new CA'),
  },
  async run(session, { action }, { ca, days: givenDays, local, force }) {
    const days = validityDays(givenDays)
    const localHost = await localCertificates(session)
    const holders = local ? { present: [localHost], absent: [] } : await clusterCertificates(session)
    if (action === 'status') show(session, holders.present)
    else if (action === 'renew') await renew(session, holders.present, readAuthority(session, ca), days)
    else await rotate(session, holders, { ca, days, force, localHost })
    if (holders.absent.length > 0) throw new CtlError(`Left out: ${holders.absent.join('; ')}`)
    if (local && action !== 'status')
      session.terminal.write('Now reload or start the agent: systemctl reload-or-restart matriarch\n')
  },
})

function show({ terminal }: Session, holders: readonly CertificateHost[]): void {
  const columns = ['Member', 'Valid until', 'Trusted CA', 'CA valid until', 'Is its signer']
  const rows = holders.flatMap(({ name, certificate, authorities }) =>
    certificatesIn(authorities).map((one) => [
      name,
      lastDay(certificate),
      one.subject.replace('CN=', '').replaceAll('\n', ', '),
      lastDay(one.toString()),
      certificatesIn(certificate).some((signed) => isSignedBy(signed, one)) ? 'yes' : 'no',
    ]),
  )
  terminal.write(prettyTable(columns, rows, ' Certificates '))
}

function lastDay(pem: string): string {
  const [first] = certificatesIn(pem)
  return first ? new Date(first.validTo).toISOString().slice(0, 10) : 'unknown'
}

async function renew(
  session: Session,
  holders: readonly CertificateHost[],
  authority: Authority,
  days: number,
): Promise<void> {
  for (const { name, authorities } of holders) mustBeTrusted(authority, authorities, name)
  await checkCaMaySign(session, holders, authority)
  for (const holder of holders) await sign(session, holder, authority, days)
  session.terminal.write(
    `No certificate outlasts the CA, which expires on ${lastDay(authority.certificate)}. For a later date, use rotate-ca\n`,
  )
}

/**
 * Checks beforehand that the CA may sign every host's certificate. A company's CA may be restricted to some names or purposes, and a member whose
 * certificate violates that would be cut off.
 */
async function checkCaMaySign(
  { clock }: Session,
  holders: readonly CertificateHost[],
  authority: Authority,
): Promise<void> {
  for (const holder of holders) await checkSigner(authority, holder, clock.wallMs()).catch(failUnchanged)
}

async function sign(
  { clock, terminal }: Session,
  holder: CertificateHost,
  authority: Authority,
  days: number,
): Promise<void> {
  if (certificatesIn(holder.certificate).length === 0) throw new CtlError(`${holder.name} has no certificate to renew`)
  const pem = await renewedHostCertificate(authority, holder, holder.certificate, clock.wallMs(), days)
  await holder.change({ part: 'certificate', pem })
  terminal.write(`${holder.name}: its certificate is valid until ${lastDay(pem)}\n`)
}

interface Rotation {
  readonly ca: string | null
  readonly days: number
  readonly force: boolean
  readonly localHost: CertificateHost
}

/**
 * Moves all hosts to a new CA in three rounds: trust the new CA, get a certificate from it, and stop trusting the old CA.
 * Invariant: every member trusts the CA of every member's certificate. So each round ends on all members before the next begins. A repeated run
 * sends every change again, because only a member's answer proves that it has reloaded the files.
 */
async function rotate(
  session: Session,
  { present, absent }: CertificateHosts,
  { ca, days, force, localHost }: Rotation,
): Promise<void> {
  const { terminal } = session
  if (absent.length > 0)
    throw new CtlError(`All hosts must take part, or they could not rejoin. Nothing was changed. ${absent.join('; ')}`)
  const authority = await readOrCreateAuthority(session, ca, {
    cluster: clusterName(session, null),
    trusted: localHost.authorities,
  })
  const { directory, certificate } = authority
  const [signer] = certificatesIn(certificate)
  const hasNewCertificate = (holder: CertificateHost): boolean =>
    certificatesIn(holder.certificate).some((one) => signer && isSignedBy(one, signer))
  // A rotation to this CA has already finished: it has signed every certificate, and is the only one that the hosts trust.
  if (present.every((holder) => hasNewCertificate(holder) && holder.authorities === certificate))
    return terminal.write(
      `The CA in ${directory} is in use already. For a new one, name a directory that does not exist\n`,
    )
  await checkCaMaySign(session, present, authority)
  for (const holder of present) {
    const pem = holder.authorities + (isTrusted(authority, holder.authorities) ? '' : certificate)
    await holder.change({ part: 'authorities', pem })
    terminal.write(`${holder.name}: trusts the new CA\n`)
  }
  // During the rotation clients must trust both CAs. The CA's directory may have one file with the two.
  const both = join(directory, BOTH_AUTHORITIES)
  const needed = existsSync(both) ? both : `${join(directory, TLS_FILES.ca)} beside the old CA`
  terminal.write(`Clients, routers and load balancers that verify the servers now need ${needed}\n`)
  const notYet = 'The members still use their old certificates. Run the same command again when the clients are ready'
  if (!force) await requireYes(terminal, 'Do they have it?', notYet)
  for (const holder of present) await sign(session, holder, authority, days)
  // Witnesses are last in the list, and the order is reversed so that a member is the last to trust the old CA. Only members report problems, so
  // `status` can then show a rotation that was interrupted here.
  for (const holder of present.toReversed()) {
    await holder.change({ part: 'authorities', pem: certificate })
    terminal.write(`${holder.name}: no longer trusts the old CA\n`)
  }
  terminal.write(
    `Success. Clients now need only ${join(directory, TLS_FILES.ca)}. Move ${directory} off this host, and keep it\n`,
  )
}
