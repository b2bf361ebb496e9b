// In these runbooks the mode matters, because it decides which member may take over.
import { PROMOTIONS } from '../promotions.ts'
import { RESTORES } from '../restores.ts'
import { testRunbooks } from '../suite.ts'

testRunbooks('asynchronous', [...PROMOTIONS, ...RESTORES])
