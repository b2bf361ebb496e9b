import { testRunbooks } from '../suite.ts'

testRunbooks('matriarch', 'asynchronous')
