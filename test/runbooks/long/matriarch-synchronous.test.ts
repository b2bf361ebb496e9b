import { COPIES } from '../copies.ts'
import { MAINTENANCE } from '../maintenance.ts'
import { PGBACKREST } from '../pgbackrest.ts'
import { PROMOTIONS } from '../promotions.ts'
import { RESTORES } from '../restores.ts'
import { testRunbooks } from '../suite.ts'

testRunbooks('synchronous', [...COPIES, ...MAINTENANCE, ...PROMOTIONS, ...RESTORES, ...PGBACKREST])
