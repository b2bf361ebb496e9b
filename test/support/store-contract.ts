/** Re-exported for the tests of modules outside the adapters. */
export { storeContract } from './dcs-contract.ts'
