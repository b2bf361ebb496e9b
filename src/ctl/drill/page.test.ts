import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reportPage } from './page.ts'
import { FAILOVER, recorded, reported } from './testing/recordings.ts'
import { reportText, verdictSentence } from './text.ts'

test('names, errors and all other text from outside are escaped in the HTML page', () => {
  const text = `"'><marquee>&\u202e`
  const attempts = FAILOVER.map((one) => ({
    ...one,
    target: `${one.target}${text}`,
    ...('error' in one ? { error: text } : {}),
  }))
  const page = reportPage(
    reported(recorded(attempts, {}, [2000]), {
      cluster: text,
      version: text,
      synchronousCommit: text,
      forecast: { text, hosts: [] },
      unhealthyAtStart: [text],
      mishaps: [text],
      finalRows: { member: text, unreadBecause: null },
      events: [{ atMs: 2000, text }],
    }),
  )
  assert.doesNotMatch(page, /<marquee|"'>|\u202e/)
  assert.match(page, /<td>&#34;&#39;&#62;&#60;marquee&#62;&#38;\ufffd<\/td>/)
})

test('the page needs no script and no other file, and draws the outage to scale', () => {
  const page = reportPage(reported(recorded(FAILOVER, { endedAt: 12_500 })))
  assert.doesNotMatch(page, /<script|<link|src=|href=|url\(|NaN|undefined/)
  assert.match(page, /<i class="outage" style="left:16.00%;width:32.00%"/)
})

test('the first line of the text report says that commits were lost', () => {
  const text = reportText(reported(recorded(FAILOVER, {}, [1900, 2000])), 200)
  assert.match(text, /^Drill of orders: FAILED, with lost commits\n/)
  assert.match(text, /^Outage +4.00 s without a commit, from 2.00 s to 6.00 s$/m)
  assert.match(
    text,
    /^Lost commits +2 of 81 acknowledged, counted on db2; db1 acknowledged 2 of them from 1.90 s to 2.00 s$/m,
  )
  assert.match(text, /^ {2}db1 +50 x no answer within 2 s$/m)
})

test('the page begins with the verdict in one sentence, which hides no loss and no doubt', () => {
  assert.match(
    reportPage(reported(recorded(FAILOVER))),
    /<\/style>\n<h1 class="passed">The drill of orders passed: db2 took over from db1, commits stopped for 4.00 s, and none of 81 acknowledged commits was lost.<\/h1>/,
  )
  const limits = { outageMs: null, lost: 0, recoveryMs: null }
  const lossy = reported(recorded(FAILOVER, {}, [1900, 2000]), { limits })
  assert.match(verdictSentence(lossy), /orders failed: .* 2 of 81 acknowledged commits were lost\.$/)
  const unended = recorded(
    FAILOVER.filter(({ at }) => at < 6000),
    { final: { kind: 'unread', reason: 'no leader' } },
  )
  assert.equal(
    verdictSentence(reported(unended)),
    'The drill of orders was inconclusive: commits stopped for at least 10.01 s, and it is unknown whether commits were lost.',
  )
})

test('beside the forecast stands what the journals have measured, and the rest of the outage is called unexplained', () => {
  const told = (ms: number | null, wasRequested = false): string | undefined => {
    const takeover = ms === null ? null : { wasRequested, why: 'Why.', phases: [{ what: 'for its promotion', ms }] }
    const report = reported(recorded(FAILOVER), { forecast: { text: 'about 2 s', hosts: [] }, takeover })
    return /^What happened +(.*)/m.exec(reportText(report, 300))?.[1]
  }
  assert.equal(told(3900), 'Why. The journals show 3.90 s for its promotion.')
  assert.match(told(1000) ?? '', /That leaves 3.00 s of the outage unexplained\.$/)
  assert.match(told(3900, true) ?? '', /The forecast is for a lost host, and does not apply here/)
  assert.equal(told(null), 'No single change of leader in the journals explains the outage.')
})
