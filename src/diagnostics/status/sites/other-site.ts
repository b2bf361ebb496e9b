/*
 * The problems that `status` reports about the other site of a cluster with `partner_site`, each with its remedies (`ways`). They come from the
 * leader's report, because only the leader polls the other site. A fault is reported only once it has lasted for a while (`isLasting`).
 */
import { parsePartnerSite } from '../../../cluster/partner-site.ts'
import type { Loss } from '../../../cluster/reports/problem.ts'
import { expectsBackups } from '../../../cluster/site-backups.ts'
import { bytesText, spanText } from '../../../cluster/text/quantities.ts'
import type { OtherSiteReport, SiteFault, SiteLag } from '../../../ports/other-site.ts'
import { remedyForError } from '../../remedy.ts'
import { commandLine } from '../advice/command-line.ts'
import { type FoundProblem, type FoundWay, proposeRemedy, unknownLoss } from '../advice/ways.ts'
import { type ClusterFacts, leaderOf } from '../facts.ts'
import { type OtherSiteState, otherSiteState } from './other-site-report.ts'

function reportOf(facts: ClusterFacts): OtherSiteReport | null {
  return leaderOf(facts)?.report.otherSite ?? null
}

/** @returns `null` for a cluster without `partner_site` */
export function otherSiteOf(facts: ClusterFacts): OtherSiteState | null {
  const hasPartner = parsePartnerSite(facts.view.config?.document['partner_site']) !== null
  return hasPartner ? otherSiteState(reportOf(facts), facts.settings.standbyCluster !== null) : null
}

/**
 * Whether a problem about the other site already says why the standby leader gets no WAL. `unasked` does not: it means that the other site runs, but
 * gives no usable answer.
 */
export function explainsMissingWal(facts: ClusterFacts): boolean {
  const fault = reportOf(facts)?.fault
  return fault?.isLasting === true && fault.cause !== 'unasked'
}

export function otherSiteProblem(facts: ClusterFacts): FoundProblem | null {
  const report = reportOf(facts)
  if (!report?.fault?.isLasting) return null
  const { name, fault } = report
  const isStandbySite = facts.settings.standbyCluster !== null
  return PROBLEM_BY_CAUSE[fault.cause]({
    ...report,
    ...fault,
    isStandbySite,
    scope: facts.scope,
    site: `the ${isStandbySite ? 'primary' : 'other'} site${name === null ? '' : ` ${name}`}`,
    span: `for at least ${spanText(fault.forMs)}`,
    error: fault.detail === null ? '' : ` (${fault.detail})`,
  })
}

interface FaultContext
  extends Pick<OtherSiteReport, 'name' | 'role' | 'leader' | 'lag'>,
    NonNullable<OtherSiteReport['fault']> {
  readonly isStandbySite: boolean
  readonly scope: string
  /** `site`, `span` and `error` are phrases that go into the text of a problem. */
  readonly site: string
  readonly span: string
  readonly error: string
}

const PROBLEM_BY_CAUSE: Readonly<Record<SiteFault, (subject: FaultContext) => FoundProblem>> = {
  silent: (subject) => (subject.isStandbySite ? lostPrimarySite(subject) : lostStandbySite(subject)),
  no_primary: (subject) => ({
    reason: 'primary_site_leaderless',
    severity: 'error',
    text: `in ${subject.site}, only standbys have answered ${subject.span}`,
    ways: [
      proposeRemedy(
        'repair_site',
        'Run matriarchctl status there. Its primary may only be cut off from this site, or may return.',
      ),
      promotionRemedy(subject),
    ],
  }),
  unasked: ({ site, span, error }) => ({
    reason: 'other_site_unasked',
    severity: 'warning',
    text: `${site} runs, but could not be asked ${span}${error}`,
    ways: [
      proposeRemedy(
        'repair_network',
        `${remedyForError(error) ?? 'Let this site log in to its PostgreSQL.'} A site that restarts needs that login to rule out split-brain.`,
      ),
    ],
  }),
  no_wal: ({ isStandbySite, site, span }) => ({
    reason: 'site_gets_no_wal',
    severity: 'warning',
    text: isStandbySite
      ? `this site has received no WAL ${span}, although ${site} has a primary`
      : `${site} answers, but has received no WAL ${span}`,
    ways: [
      proposeRemedy(
        'inspect',
        `Look for the cause in ${isStandbySite ? '' : 'matriarchctl status there, and in '}the PostgreSQL log of the standby leader.`,
      ),
    ],
  }),
  other_data: foreignSystemProblem,
  two_primaries: ({ site, leader }) => ({
    reason: 'two_primary_sites',
    severity: 'error',
    text: `${site} has a primary too, at ${leader}: unless this is a drill, it is split-brain`,
    ways: [
      proposeRemedy('repair', 'Choose the site to keep, and block the clients of the other.'),
      proposeRemedy('rejoin_site', 'Then run matriarchctl demote-cluster --rejoin in the site that you give up.', {
        loses: unknownLoss('the commits that only that site has; they stay in its old data'),
      }),
    ],
  }),
}

function lostPrimarySite(subject: FaultContext): FoundProblem {
  const { site, span, error } = subject
  return {
    reason: 'primary_site_silent',
    severity: 'error',
    text: `${site} has not answered ${span}${error}`,
    ways: [
      proposeRemedy(
        'repair_site',
        'A cut link looks the same, so first check from elsewhere whether it still takes writes. If you can, repair the link or start that site: that loses nothing.',
      ),
      promotionRemedy(subject),
    ],
  }
}

function promotionRemedy({ scope, lag }: FaultContext): FoundWay {
  return proposeRemedy(
    'promote_site',
    'Otherwise power its hosts off or block their clients (split-brain), and promote this site.',
    {
      command: commandLine`matriarchctl promote-cluster ${scope}`,
      loses: promotionLoss(lag),
    },
  )
}

/**
 * The commits that a promotion of the standby site would lose. The primary site may have committed more since its last answer, so no upper bound is
 * known.
 */
function promotionLoss(lag: SiteLag | null): Loss {
  if (!lag) return unknownLoss('the commits that this site lacks; how many is unknown')
  if (lag.bytes === 0) return unknownLoss('any commits since the last answer of its primary; how many is unknown')
  const what = `the commits in at least ${bytesText(lag.bytes)} of WAL, and any since the last answer of its primary`
  return { what, bytes: lag.bytes, bound: 'at_least' }
}

function lostStandbySite({ site, span, error }: FaultContext): FoundProblem {
  return {
    reason: 'standby_site_silent',
    severity: 'warning',
    text: `${site} has not answered ${span}${error}`,
    ways: [
      proposeRemedy(
        'repair_site',
        'Check its hosts and the link, and run matriarchctl status there. Until it is back, its replication slot retains WAL here. If it is gone for good, remove that slot and partner_site.',
      ),
    ],
  }
}

/**
 * Reports that the other site has another system identifier. A rejoin is advised only if its major version differs too, which suggests an upgrade.
 * Otherwise the other site may have been created anew, and this site may have the only copy of the data. If both sites have a primary, either may
 * be the one to keep.
 */
function foreignSystemProblem({ isStandbySite, scope, name, role, site, detail, major }: FaultContext): FoundProblem {
  const found = { reason: 'other_site_foreign', severity: isStandbySite ? 'error' : 'warning' } as const
  const areBothPrimary = !isStandbySite && role === 'primary'
  const result = areBothPrimary ? 'and a primary of its own' : `so ${isStandbySite ? 'this site' : 'it'} gets no WAL`
  // `major` is the other site's version, and is `null` if it equals this site's. `detail` is the other site's system identifier.
  if (major === null || areBothPrimary)
    return {
      ...found,
      text: `${site} has another system identifier, ${detail}, ${result}`,
      ways: [
        proposeRemedy(
          'inspect',
          'Check that partner_site names the right hosts, and where their data came from. This site may have the only copy of its own.',
        ),
      ],
    }
  const standby = isStandbySite ? scope : name
  const rejoin = `After a major upgrade or its rollback, ${isStandbySite ? 'this site' : 'run this there. That site'} copies the primary site again, and keeps its old data meanwhile.`
  const command =
    standby === null
      ? 'matriarchctl demote-cluster --rejoin'
      : commandLine`matriarchctl demote-cluster ${standby} --rejoin`
  return {
    ...found,
    text: `${site} runs PostgreSQL ${major} and has another system identifier, ${result}`,
    ways: [
      proposeRemedy('rejoin_site', rejoin, {
        command,
        loses: unknownLoss('the commits that only the standby site has, if these hosts are not its upgraded partner'),
      }),
    ],
  }
}

/**
 * Reports a primary site without backups. It is a warning if the site is marked as expecting backups, as after a promotion. Otherwise it is a note,
 * so that the exit code of `status` does not change for a site that has always been the primary site.
 */
export function missingSiteBackups(facts: ClusterFacts): FoundProblem | null {
  const { settings, view } = facts
  // This is `partner_site.expect_backups`, and `null` if it is not set. With `false` the user has turned this report off.
  const expects = expectsBackups(view.config?.document ?? {})
  if (settings.standbyCluster || settings.backup || reportOf(facts)?.archives !== false || expects === false)
    return null
  return {
    reason: 'site_without_backups',
    severity: expects ? 'warning' : 'note',
    text: `this site ${expects ? 'has become' : 'is'} production, but has no backups and no WAL archive`,
    ways: [
      proposeRemedy('set_up_backups', 'Run matriarchctl backups --setup LOCATION, with a new, empty location.'),
      proposeRemedy('edit_config', 'If another tool takes backups, set partner_site.expect_backups to false.'),
    ],
  }
}
