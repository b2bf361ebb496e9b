import { testSettings } from '../settings/compare.ts'
import { LIMITS, SOURCES, VALUES } from '../settings/parameters.ts'

testSettings([VALUES, SOURCES, LIMITS])
