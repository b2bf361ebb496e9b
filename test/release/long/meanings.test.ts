import { PREVIOUS_RELEASE } from '../../harness/checkouts.ts'
import { compareWithReleases } from '../meanings/compare.ts'

compareWithReleases([PREVIOUS_RELEASE])
