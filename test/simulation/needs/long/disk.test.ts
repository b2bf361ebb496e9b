import { testTrials } from '../suite.ts'

testTrials('disk-.*')
