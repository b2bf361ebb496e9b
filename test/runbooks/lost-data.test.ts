// Tests the runbooks in which a mistake of the agent would silently lose rows. The tests in long/ cover all runbooks.
import { standbySnapshot } from './copies.ts'
import { restoreAfterDisaster, restoreInPause } from './restores.ts'
import { testRunbooks } from './suite.ts'

testRunbooks('synchronous', [standbySnapshot, restoreInPause, restoreAfterDisaster])
