import { testRunbooks } from '../suite.ts'

testRunbooks('patroni', 'asynchronous')
