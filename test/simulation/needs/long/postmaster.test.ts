import { testTrials } from '../suite.ts'

testTrials('postmaster-.*')
