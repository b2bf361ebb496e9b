import { proveRecoveryWindow } from '../../support/window-campaign.ts'

proveRecoveryWindow('s3')
