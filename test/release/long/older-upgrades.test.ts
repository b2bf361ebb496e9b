import { RELEASE_5_2 } from '../../harness/checkouts.ts'
import { testRollingUpgrade } from '../rolling-upgrade.ts'

testRollingUpgrade(RELEASE_5_2)
