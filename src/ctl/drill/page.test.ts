import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reportPage } from './page.ts'
import { FAILOVER, recorded, reported } from './testing/recordings.ts'
import { reportText } from './text.ts'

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

test('the first line of the text report says that commits were lost, even if no limit on lost commits was given', () => {
  const text = reportText(reported(recorded(FAILOVER, {}, [1900, 2000])), 200)
  assert.match(text, /^Drill of orders: COMPLETED, with lost commits\n/)
  assert.match(text, /^Outage +4.00 s without a commit, from 2.00 s to 6.00 s$/m)
  assert.match(
    text,
    /^Lost commits +2 of 81 acknowledged, counted on db2; db1 acknowledged 2 of them from 1.90 s to 2.00 s$/m,
  )
  assert.match(text, /^ {2}db1 +50 x no answer within 2 s$/m)
})
