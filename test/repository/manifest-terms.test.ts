// The operator rewrites the agents' advice by its wording, so a reworded remedy has to be noticed.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describe, unknownCircumstances } from '../../src/cluster/problems/table.ts'
import type { ProblemCode } from '../../src/cluster/reports/member-problem.ts'
import { healthConditions } from '../../src/operator/core/health.ts'

function advised(code: ProblemCode, text: string): string {
  const listed = [
    {
      code,
      reason: code,
      member: '',
      text,
      advice: describe({ code, text, reasons: ['wal_not_known_missing'] }, unknownCircumstances('s', 'n1')).todo,
      cause: '',
    },
  ]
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
