/* What `status` concludes about a standby cluster and its source, and about the two sites of `partner_site`. */

import { OTHER_SITE_SLOT } from '../../connections/other-site.ts'
import type { Loss } from '../../reports/problem.ts'
import { commandLine } from '../../text/command-line.ts'
import { bytesText, spanText } from '../../text/quantities.ts'
import { type Circumstances, concluded, type Proposal } from '../kind.ts'
import { connectionRemedy } from '../known-errors.ts'
import { propose, unknownLoss } from '../remedies.ts'
import type { Wording } from '../wording.ts'
import { type LoggedCause, withLoggedCause } from './members.ts'

/** A lasting fault of the other site, as this site's leader has measured it. */
interface SiteFault {
  /** This site is the standby cluster. */
  readonly isStandbySite: boolean
  /** This site was promoted for a drill, so nothing closes the other one. */
  readonly isDrill: boolean
  readonly name: string | null
  readonly role: string
  readonly leader: string | null
  readonly lag: { readonly bytes: number } | null
  readonly forMs: number
  /** The error of a server there, or its system identifier if that differs. */
  readonly detail: string | null
  /** Its major version, if that differs. */
  readonly major: number | null
}

const site = ({ isStandbySite, name }: SiteFault): string =>
  `the ${isStandbySite ? 'primary' : 'other'} site${name === null ? '' : ` ${name}`}`
const span = ({ forMs }: SiteFault): string => `for at least ${spanText(forMs)}`
const withError = (headline: string, { detail }: SiteFault): Wording =>
  detail === null ? { headline } : { headline, joint: ' ', detail: `(${detail})` }
const silence = (fault: SiteFault): Wording => withError(`${site(fault)} has not answered ${span(fault)}`, fault)

/** The primary site may have committed more since its last answer, so no upper bound is known. */
function promotionLoss({ lag }: SiteFault): Loss {
  if (!lag) return unknownLoss('the commits that this site lacks; how many is unknown')
  if (lag.bytes === 0) return unknownLoss('any commits since the last answer of its primary; how many is unknown')
  const what = `the commits in at least ${bytesText(lag.bytes)} of WAL, and any since the last answer of its primary`
  return { what, bytes: lag.bytes, bound: 'at_least' }
}

function promote(fault: SiteFault, { scope }: Circumstances): Proposal {
  return propose(
    'promote_site',
    'Otherwise power its hosts off or block their clients (split-brain), and promote this site.',
    {
      command: commandLine`matriarchctl promote-cluster ${scope}`,
      loses: promotionLoss(fault),
    },
  )
}

function endDrill({ scope }: Circumstances): Proposal {
  return propose(
    'promote_site',
    'This site is in a drill. Before you move clients here, make it production, or the other site opens as a second primary when it returns.',
    {
      command: commandLine`matriarchctl promote-cluster ${scope} --production`,
      loses: unknownLoss('the commits of the other site since the drill began; how many is unknown'),
    },
  )
}

const areBothPrimary = ({ isStandbySite, role }: SiteFault): boolean => !isStandbySite && role === 'primary'
/** Otherwise the other site may have been created anew, and this site may have the only copy of the data. */
const seemsUpgraded = (fault: SiteFault): boolean => fault.major !== null && !areBothPrimary(fault)

export const SITES = {
  follows_itself: concluded<{ readonly source: string }>({
    code: 'status',
    severity: 'error',
    meaning: "`standby_cluster` names the cluster's own members.",
    remedy: 'Run `matriarchctl promote-cluster`.',
    say: ({ source }) => ({
      headline: 'the cluster follows itself, so it has no primary',
      detail: `standby_cluster names its own members (${source})`,
    }),
    remedies: (_, { scope }) => [
      propose(
        'promote_site',
        'If this is the primary cluster, promote it again. Otherwise correct standby_cluster.host.',
        {
          command: commandLine`matriarchctl promote-cluster ${scope}`,
          loses: unknownLoss('the protection against split-brain, if another site has a primary'),
        },
      ),
    ],
  }),
  source_silent: concluded<{
    /** `null`: it only restores from the archive. */
    readonly source: string | null
    readonly forMs: number | null
    readonly log: LoggedCause | null
  }>({
    code: 'status',
    severity: ({ source }) => (source === null ? 'note' : 'warning'),
    meaning: 'The standby leader gets no WAL.',
    remedy: 'Check its source.',
    say({ source, forMs, log }) {
      const age = `for at least ${spanText(forMs ?? 0)}`
      if (source === null) return `it has restored no WAL from the archive ${age}`
      const since = forMs === null ? '' : `, and has received no WAL ${age}`
      return withLoggedCause(`it is not streaming from the primary cluster at ${source}${since}`, log)
    },
    remedies: ({ source }) => [
      propose(
        'inspect',
        source === null
          ? 'That is normal while the primary cluster is idle. Otherwise check its archiving, and restore_command here.'
          : 'A promotion would lose the commits that it has missed. Check the primary cluster and the network, and look for the cause in the PostgreSQL log here.',
      ),
    ],
  }),
  primary_site_silent: concluded<SiteFault>({
    code: 'status',
    severity: 'error',
    meaning: 'The primary site is lost or cut off.',
    remedy: 'Repair it, or fence it and promote this site.',
    say: silence,
    remedies: (fault, around) => [
      propose(
        'repair_site',
        'A cut link looks the same, so first check from elsewhere whether it still takes writes. If you can, repair the link or start that site: that loses nothing.',
      ),
      promote(fault, around),
    ],
  }),
  primary_site_leaderless: concluded<SiteFault>({
    code: 'status',
    severity: 'error',
    meaning: 'Only standbys answer in the primary site.',
    remedy: 'Run `status` there.',
    say: (fault) => `in ${site(fault)}, only standbys have answered ${span(fault)}`,
    remedies: (fault, around) => [
      propose(
        'repair_site',
        'Run matriarchctl status there. Its primary may only be cut off from this site, or may return.',
      ),
      promote(fault, around),
    ],
  }),
  standby_site_silent: concluded<SiteFault>({
    code: 'status',
    severity: 'warning',
    meaning: 'The standby site does not answer.',
    remedy: 'Check the link.',
    say: silence,
    remedies: (fault, around) => [
      propose(
        'repair_site',
        'Check its hosts and the link, and run matriarchctl status there. Until it is back, its replication slot retains WAL here. If it is gone for good, remove that slot and partner_site.',
      ),
      ...(fault.isDrill ? [endDrill(around)] : []),
    ],
  }),
  other_site_unasked: concluded<SiteFault>({
    code: 'status',
    severity: 'warning',
    meaning: 'The login to the other site fails.',
    remedy: 'Repair it.',
    say: (fault) => withError(`${site(fault)} runs, but could not be asked ${span(fault)}`, fault),
    remedies: ({ detail }) => [
      propose(
        'repair_network',
        `${connectionRemedy(detail ?? '') ?? 'Let this site log in to its PostgreSQL.'} A site that restarts needs that login to rule out split-brain.`,
      ),
    ],
  }),
  other_site_foreign: concluded<SiteFault>({
    code: 'status',
    severity: ({ isStandbySite }) => (isStandbySite ? 'error' : 'warning'),
    meaning: "The sites' system identifiers differ.",
    remedy: 'After a major upgrade, rejoin the standby site.',
    say(fault) {
      const result = areBothPrimary(fault)
        ? 'and a primary of its own'
        : `so ${fault.isStandbySite ? 'this site' : 'it'} gets no WAL`
      return seemsUpgraded(fault)
        ? `${site(fault)} runs PostgreSQL ${fault.major} and has another system identifier, ${result}`
        : `${site(fault)} has another system identifier, ${fault.detail}, ${result}`
    },
    remedies(fault, { scope }) {
      if (!seemsUpgraded(fault))
        return [
          propose(
            'inspect',
            'Check that partner_site names the right hosts, and where their data came from. This site may have the only copy of its own.',
          ),
        ]
      const standby = fault.isStandbySite ? scope : fault.name
      const text = `After a major upgrade or its rollback, ${fault.isStandbySite ? 'this site' : 'run this there. That site'} copies the primary site again, and keeps its old data meanwhile.`
      const command =
        standby === null
          ? 'matriarchctl demote-cluster --rejoin'
          : commandLine`matriarchctl demote-cluster ${standby} --rejoin`
      const loses = unknownLoss(
        'the commits that only the standby site has, if these hosts are not its upgraded partner',
      )
      return [propose('rejoin_site', text, { command, loses })]
    },
  }),
  site_gets_no_wal: concluded<SiteFault>({
    code: 'status',
    severity: 'warning',
    meaning: 'The standby site receives no WAL.',
    remedy: "Read its leader's log.",
    say: (fault) =>
      fault.isStandbySite
        ? `this site has received no WAL ${span(fault)}, although ${site(fault)} has a primary`
        : `${site(fault)} answers, but has received no WAL ${span(fault)}`,
    remedies: ({ isStandbySite }) => [
      propose(
        'inspect',
        `Look for the cause in ${isStandbySite ? '' : 'matriarchctl status there, and in '}the PostgreSQL log of the standby leader.`,
      ),
    ],
  }),
  two_primary_sites: concluded<SiteFault>({
    code: 'status',
    severity: 'error',
    meaning: 'Both sites have a primary.',
    remedy: 'Block the clients of one, and rejoin it.',
    say: (fault) => ({
      headline: `${site(fault)} has a primary too, at ${fault.leader}`,
      detail: 'unless this is a drill, it is split-brain',
    }),
    remedies: () => [
      propose('repair', 'Choose the site to keep, and block the clients of the other.'),
      propose('rejoin_site', 'Then run matriarchctl demote-cluster --rejoin in the site that you give up.', {
        loses: unknownLoss('the commits that only that site has; they stay in its old data'),
      }),
    ],
  }),
  site_would_close: concluded<{ readonly because: string }>({
    code: 'status',
    severity: 'warning',
    meaning: 'A restart would close this site.',
    remedy: 'Repair the partner site.',
    say: ({ because }) => ({
      headline:
        "this site would stay closed after a restart, or after a DCS outage that the leader's agent does not outlast",
      detail: because,
    }),
    remedies: (_, { scope }) => [
      propose('repair_site', 'Repair the partner site or the login to it, or end the drill.'),
      propose('edit_config', 'If this site must stay production whatever the partner does, keep it open.', {
        command: commandLine`matriarchctl edit-config ${scope} --set partner_site.keep_open=true`,
        loses: unknownLoss('the protection against split-brain after a promotion of the partner site'),
      }),
    ],
  }),
  // Two sites that never had `partner_site` keep the exit code of `status`.
  site_unguarded: concluded<{ readonly isKeptOpen: boolean }>({
    code: 'status',
    severity: ({ isKeptOpen }) => (isKeptOpen ? 'warning' : 'note'),
    meaning: 'Nothing would close this site beside a promoted partner.',
    remedy: 'Set `partner_site`, without `keep_open`.',
    say: ({ isKeptOpen }) =>
      `${isKeptOpen ? 'partner_site.keep_open is set' : `there is a slot ${OTHER_SITE_SLOT} but no partner_site`}, so this site would take writes beside a promoted partner (split-brain)`,
    remedies: ({ isKeptOpen }, { scope }) => [
      isKeptOpen
        ? propose('edit_config', 'Remove it when one of the sites is a standby cluster again.', {
            command: commandLine`matriarchctl edit-config ${scope} --set partner_site.keep_open=null`,
          })
        : propose('edit_config', 'Name the hosts of the other site in partner_site, with matriarchctl edit-config.'),
    ],
    command: () => null,
  }),
  site_without_backups: concluded<{ readonly isExpected: boolean }>({
    code: 'status',
    severity: ({ isExpected }) => (isExpected ? 'warning' : 'note'),
    meaning: 'The primary site has no backups.',
    remedy: 'Set them up.',
    say: ({ isExpected }) =>
      `this site ${isExpected ? 'has become' : 'is'} production, but has no backups and no WAL archive`,
    remedies: () => [
      propose('set_up_backups', 'Run matriarchctl backups --setup LOCATION, with a new, empty location.'),
      propose('edit_config', 'If another tool takes backups, set partner_site.expect_backups to false.'),
    ],
  }),
}
