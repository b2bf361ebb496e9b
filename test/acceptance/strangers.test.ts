import { LIMIT_MS, testStrangers } from './strangers.ts'

testStrangers((cluster) => cluster.bootstrap(LIMIT_MS))
