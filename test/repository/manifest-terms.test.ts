// The way of an agent's remedy into the operator's status.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describe, unknownCircumstances } from '../../src/cluster/problems/table.ts'
import type { ProblemCode } from '../../src/cluster/reports/member-problem.ts'
import { healthConditions } from '../../src/operator/core/health.ts'
import { listedProblems } from '../../src/operator/core/problems.ts'

function advised(code: ProblemCode, text: string): string {
  const around = { ...unknownCircumstances('s', null), isOnKubernetes: true }
  const problem = describe({ code, text, reasons: ['wal_not_known_missing'] }, around)
  const listed = listedProblems(JSON.parse(JSON.stringify({ problems: [problem] })))
  return healthConditions({ listed }, {}).find(({ type }) => type === 'ProblemFree')?.message ?? ''
}

test("ProblemFree names the manifest's fields instead of the agent's keys, files and commands", () => {
  assert.match(advised('cannot_reach_leader', 'no pg_hba.conf entry for replication'), /to spec\.patroni\.pg_hba\.$/)
  assert.match(advised('cannot_log_in', 'no pg_hba.conf entry'), /in spec\.patroni\.pg_hba\.$/)
  assert.match(
    advised('parameter_refused', 'refused'),
    /Correct the named parameter in spec\.postgresql\.parameters\.$/,
  )
  assert.match(advised('parameters_reverted', 'reverted'), /Correct spec\.postgresql\.parameters,/)
  assert.equal(
    advised('dynamic_configuration', '/run/postgres.yml:41: postgresql.parameters.max_connections: is no number'),
    'spec.postgresql.parameters.max_connections: is no number. Correct the named key in the manifest.',
  )
})
