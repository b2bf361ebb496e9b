// The runbooks in which a mistake of the agent silently loses rows. The folder long/ has the whole matrix.
import { standbySnapshot } from './copies.ts'
import { restoreAfterDisaster, restoreInPause } from './restores.ts'
import { testRunbooks } from './suite.ts'

testRunbooks('matriarch', 'synchronous', [standbySnapshot, restoreInPause, restoreAfterDisaster])
