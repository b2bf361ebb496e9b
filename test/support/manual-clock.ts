export { ManualClock } from '../../src/api/testing/clocks.ts'
