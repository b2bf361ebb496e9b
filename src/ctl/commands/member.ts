import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { OTHER_SITE_FILE } from '../../cluster/connections/other-site.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { joinHostPort, splitHostPort } from '../../cluster/text/host-port.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { textAt } from '../../config/document-path.ts'
import { mergePatch } from '../../config/merge.ts'
import { secretFilesOf } from '../../config/secret-files.ts'
import { isWitness } from '../../config/sections/section-store.ts'
import { printYaml } from '../../config/yaml/yaml-print.ts'
import { type HostCertificate, hostCertificate, withoutLocalhostText } from '../../system/host-certificates.ts'
import { canonicalAddress, type Host, parseHost } from '../../system/host-files.ts'
import { defineCommand, FORCE_OPTION, flag, optional, required, text, word } from '../cli/command.ts'
import { changeRaftGroup, raftStatus } from '../dcs/raft-group.ts'
import { clusterName, readGroup, requireConfig, storeConfig } from '../dcs/reading.ts'
import { isSameValue } from '../edit-config/config-edit.ts'
import { CtlError, failUnchanged, UsageError } from '../errors.ts'
import { removalLoss } from '../failover/lost-commits.ts'
import { DAYS_OPTION, trustedDirectory, validityDays, writeDirectory } from '../hosts/authority.ts'
import { type LocalCertificateHost, localCertificates, memberHost } from '../hosts/certificate-holders.ts'
import { type MemberRequest, planMembers } from '../hosts/member-plan.ts'
import type { Session } from '../session.ts'
import { requireYes } from '../term/prompts.ts'

export default defineCommand({
  description:
    'Change the hosts of a cluster made by matriarch init: add NAME=ADDRESS, remove OLD, or replace OLD NAME=ADDRESS. OLD is the name or ' +
    "the address of a host whose agent is stopped. It writes the new host's files and certificate, and changes pg_hba, the Raft group, " +
    'synchronous_node_count and strict mode. Run it on a host that stays.',
  arguments: { action: word(['add', 'remove', 'replace']), first: required('HOST'), second: optional('NAME=ADDRESS') },
  options: {
    ca: text('--ca', "Directory with ca.crt, and either ca.key or the new host's NAME.crt and NAME.key", 'DIRECTORY'),
    days: DAYS_OPTION,
    out: text('--out', "Directory to create for the new host's files; default: its name", 'DIRECTORY'),
    witness: flag('--witness', 'The new host runs no PostgreSQL and only votes'),
    reporting: flag('--reporting', 'The new host is a replica that never leads, confirms no commit and has no vote'),
    force: FORCE_OPTION,
  },
  async run(session, { action, first, second }, { ca, days, out, witness, reporting, force }) {
    const { terminal } = session
    const request = { ...requestOf(action, first, second), isWitness: witness, isReporting: reporting }
    if (witness && reporting) throw new UsageError('A host is either a --witness or a --reporting replica.')
    if ((witness || reporting) && action === 'remove')
      throw new UsageError(`--${witness ? 'witness' : 'reporting'} describes a new host; remove has none.`)
    if (isWitness(session.config.document))
      throw new CtlError('This host is a witness: run the command on a host with PostgreSQL')
    const thisHost = await localCertificates(session)
    const joining = request.joining && {
      host: request.joining,
      directory: out ?? request.joining.name,
      tls: await certificateFor(session, thisHost, request.joining, { ca, days: validityDays(days) }),
      copied: witness ? {} : otherSiteFile(thisHost),
    }
    const cluster = clusterName(session, null)
    const group = await readGroup(session, cluster)
    const { view } = group
    const { document: dynamic, version } = requireConfig(group)
    const status = await raftStatus(session)
    const facts = {
      own: thisHost,
      ownVersion: session.version,
      file: session.config.written,
      dynamic,
      running: view.members.map((member) => ({ name: member.name, address: memberHost({ member }) })),
      members: view.members,
      leader: lockOwner(view),
      synchronous: view.sync.voters,
      // No host has a connection to itself.
      group: status.members.map((one) => ({ ...one, isThere: one.isThere || one.address === status.self })),
    }
    const plan = planMembers(facts, request)
    if (typeof plan === 'string') throw new CtlError(`Nothing was changed: ${plan}`)
    if (joining && existsSync(joining.directory))
      throw new CtlError(
        `Nothing was changed: ${joining.directory} exists. Install its files, or pass --out with a new directory`,
      )
    for (const note of plan.notes) terminal.write(`${note}\n`)
    // While no member leads, the host that leaves may have commits that no other has. That is only a warning.
    const loss = plan.leaving === null ? null : removalLoss(view, plan.leaving)
    if (loss !== null) session.log.warning(loss)
    const question = `Remove the host ${plan.leaving} from cluster ${cluster}? Its data are not touched`
    if (plan.leaving !== null && !force) await requireYes(terminal, question)
    // The steps are ordered so that a killed run can be repeated. The leaving host is removed from the Raft group first, while the pg_hba rules still
    // name it, so that a repeated run still finds that host. The new host's files are written last.
    for (const voter of plan.leavingVoters) await changeRaftGroup(session, 'remove', voter)
    if (!isSameValue(plan.dynamic, facts.dynamic))
      await storeConfig(session, { cluster, group: null }, plan.dynamic, version)
    if (plan.leaving !== null && plan.leaving !== joining?.host.address)
      terminal.write(
        `${plan.leaving} is removed. Take it out of connection strings, routers, load balancers and monitoring\n`,
      )
    if (joining && plan.file) writeHost(session, thisHost, joining, plan.file)
  },
})

function requestOf(
  action: string,
  first: string,
  second: string | null,
): Omit<MemberRequest, 'isWitness' | 'isReporting'> {
  if (action === 'replace' && second === null) throw new UsageError("Missing argument 'NAME=ADDRESS'.")
  if (action !== 'replace' && second !== null) throw new UsageError(`Got unexpected extra argument (${second})`)
  const named = action === 'add' ? first : second
  const joining = named === null ? null : parseHost(named)
  if (typeof joining === 'string') throw new UsageError(`Invalid host '${named}': expected ${joining}.`)
  return { leaving: action === 'add' ? null : canonicalAddress(first), joining }
}

/** The new host, with the directory that is written for it and its certificate. */
interface Joining {
  readonly host: Host
  readonly directory: string
  readonly tls: HostCertificate
  /** The files that the new host gets as copies of this host's. */
  readonly copied: Readonly<Record<string, string>>
}

/**
 * A new server gets this host's `other-site.yml`, with which `matriarchctl` reaches the partner site, as it is, even if the addresses in it are
 * outdated.
 */
function otherSiteFile({ files }: LocalCertificateHost): Joining['copied'] {
  const path = join(dirname(files.certificate), OTHER_SITE_FILE)
  try {
    return existsSync(path) ? { [OTHER_SITE_FILE]: readFileSync(path, 'utf8') } : {}
  } catch (error) {
    return failUnchanged(error)
  }
}

/** Gets the new host's certificate from the directory of `--ca`: a ready one, or one that is issued with the CA's key. */
function certificateFor(
  { clock }: Session,
  { authorities, name }: LocalCertificateHost,
  host: Host,
  { ca, days }: { readonly ca: string | null; readonly days: number },
): Promise<HostCertificate> {
  const directory = trustedDirectory(ca, authorities, name)
  return hostCertificate(directory, host, clock.wallMs(), days, authorities).catch(failUnchanged)
}

function listeningAt(file: JsonObject, { address }: Host): JsonObject {
  const { port } = splitHostPort(textAt(file, ['postgresql', 'listen']), 5432)
  return mergePatch(file, { postgresql: { listen: joinHostPort(address, port) } })
}

/**
 * Writes the directory that the user copies to the new host. If its certificate does not cover localhost, PostgreSQL listens only on the host's own
 * address.
 */
function writeHost(
  { terminal }: Session,
  { files: paths, authorities }: LocalCertificateHost,
  { host, directory, copied, tls: { certificate, key, hasLocalhost } }: Joining,
  planned: JsonObject,
): void {
  const bindsOwnAddress = !hasLocalhost && !isWitness(planned)
  const file = bindsOwnAddress ? listeningAt(planned, host) : planned
  if (bindsOwnAddress) terminal.write(`${withoutLocalhostText(host)}\n`)
  writeDirectory(directory, {
    ...copied,
    'patroni.yml': printYaml(file, { sortKeys: false }),
    [basename(paths.authorities)]: authorities,
    [basename(paths.certificate)]: certificate,
    [basename(paths.key)]: key,
  })
  const secrets = new Set(secretFilesOf(file).values())
  if (secrets.size > 0)
    terminal.write(`${host.name} also needs these files, which are not copied: ${[...secrets].join(', ')}\n`)
  const next = isWitness(file)
    ? '; matriarchctl raft status shows it.'
    : ' and copies the primary, unless it has the data already; matriarchctl list shows it. Add it to connection strings, routers, load balancers and monitoring.'
  terminal.write(`Wrote ${directory}. Copy it to ${host.address}. There, as root, with Matriarch${isWitness(file) ? '' : ' and PostgreSQL'} installed:
  install -o postgres -g postgres -m 600 ${basename(directory)}/* ${dirname(paths.certificate)}
  systemctl enable --now matriarch
${host.name} then joins the Raft group${next}
`)
}
