import { RELEASE_5_2, RELEASE_5_3, RELEASE_5_4, RELEASE_5_5 } from '../../harness/checkouts.ts'
import { testRollingUpgrade } from '../rolling-upgrade.ts'

for (const commit of [RELEASE_5_2, RELEASE_5_3, RELEASE_5_4, RELEASE_5_5]) testRollingUpgrade(commit)
