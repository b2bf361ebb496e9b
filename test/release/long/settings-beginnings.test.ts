import { ADOPTION, CUSTOM_BOOTSTRAP, DEBIAN_ADOPTION } from '../settings/beginnings.ts'
import { testSettings } from '../settings/compare.ts'

testSettings([ADOPTION, DEBIAN_ADOPTION, CUSTOM_BOOTSTRAP])
