/*
 * The entry point of the image's callback that labels this member's pod with its role. The agent passes the action, the role and the cluster's name.
 */
import { errorText } from '../cluster/text/error-text.ts'
import { systemClock } from '../system/clock.ts'
import { labelPod } from './label-pod.ts'

const [action = '', role = '', scope = ''] = process.argv.slice(2)

labelPod({ action, role, scope }, process.env, systemClock).then(
  (failure) => {
    if (failure === null) return
    process.stderr.write(`matriarch image: the pod has not got its label: ${failure}\n`)
    process.exitCode = 1
  },
  (error: unknown) => {
    process.stderr.write(`matriarch image: ${errorText(error)}\n`)
    process.exitCode = 1
  },
)
