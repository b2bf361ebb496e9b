import { testTrials } from '../suite.ts'

testTrials('host-.*')
