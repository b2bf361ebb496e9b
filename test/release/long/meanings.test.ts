import { PREVIOUS_RELEASE, RELEASE_5_1 } from '../../harness/checkouts.ts'
import { compareWithReleases } from '../meanings/compare.ts'

compareWithReleases([RELEASE_5_1, PREVIOUS_RELEASE])
