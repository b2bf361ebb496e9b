import { testSettings } from '../settings/compare.ts'
import { FOLLOWING, RECOVERY_CONF, STANDBY_CLUSTER } from '../settings/standbys.ts'

testSettings([RECOVERY_CONF, FOLLOWING, STANDBY_CLUSTER])
