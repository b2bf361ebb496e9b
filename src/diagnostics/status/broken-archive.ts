import { namesText } from '../../cluster/quantities.ts'
import { type ClusterFacts, type HeardMember, heardMembers } from './facts.ts'
import type { Listed } from './problems.ts'
import type { Topic } from './symptoms.ts'

/** Where the archiver's WAL fills the disk. */
const DISK_TOPICS: readonly Topic[] = ['unarchived WAL', 'retained WAL']

/**
 * A broken archive fills one disk after another, and each member then reports several problems whose own remedies cannot work yet.
 * They become one first item. A failed backup keeps its own, because it has the error text of the backup tool.
 */
export function archiveFirst(facts: ClusterFacts, all: readonly Listed[]): readonly Listed[] {
  const heard = heardMembers(facts)
  const failing = heard.find((member) => textOf(member, 'archive_fails') !== undefined)
  const filling = heard.filter(({ report }) => report.disks.some(({ retained }) => retained?.by === 'the archiver'))
  if (!failing || filling.length === 0) return all
  const consequenceOf = ({ member, topic, text }: Listed): string | null => {
    if (topic === 'archive_fails') return 'archiving fails'
    if (topic === 'wal_not_archived') return 'the archive may lack earlier WAL'
    const filled = filling.find(({ name }) => name === member)
    if (!filled || topic === undefined) return null
    if (DISK_TOPICS.includes(topic)) return text
    return topic === 'cannot_start' && textOf(filled, 'disk_full') !== undefined ? text : null
  }
  const rest = all.filter((one) => consequenceOf(one) === null)
  if (all.length - rest.length < 2) return all
  const members = new Map<string, readonly string[]>()
  for (const one of all) {
    const words = consequenceOf(one)
    if (words !== null && one.member !== null) members.set(words, [...(members.get(words) ?? []), one.member])
  }
  const consequences = [...members].map(([words, names]) => `On ${namesText(names)}: ${words}.`).join(' ')
  const cause: Listed = {
    severity: 'error',
    member: null,
    text: `a broken WAL archive fills the disks. ${failing.name} reports: ${textOf(failing, 'archive_fails')}`,
    todo: `Repair the archive first, and never delete files in pg_wal. The following depends on it. ${consequences}`,
  }
  return [cause, ...rest]
}

function textOf({ report }: HeardMember, topic: Topic): string | undefined {
  return report.problems.find(({ code }) => code === topic)?.text
}
