import { RELEASE_5_2 } from '../../harness/checkouts.ts'
import { compareWithReleases } from '../meanings/compare.ts'

compareWithReleases(['9bc3db8', 'fee2955', '3666aeb3', RELEASE_5_2])
