import { PREVIOUS_RELEASE, RELEASE_5_1 } from '../harness/checkouts.ts'
import { testRollingUpgrade } from './rolling-upgrade.ts'

const FIRST_RELEASE = 'fee2955'

for (const commit of [FIRST_RELEASE, RELEASE_5_1, PREVIOUS_RELEASE]) testRollingUpgrade(commit)
