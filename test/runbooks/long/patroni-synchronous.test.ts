import { testRunbooks } from '../suite.ts'

testRunbooks('patroni', 'synchronous')
