// Tests a rolling update with `pod_management_policy: ordered_ready`, where Kubernetes creates a pod only when the earlier ones are ready.
import assert from 'node:assert/strict'
import { SWITCHOVER_REQUEST } from '../../src/operator/core/steps/switchover-request.ts'
import {
  becomes,
  behaviour,
  create,
  field,
  reconfigure,
  replaced,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

useOperator({ prepare: () => reconfigure({ pod_management_policy: 'ordered_ready' }) })

behaviour(
  "the repair of the leader's sidecar keeps the replica, and goes on after a switchover to that replica",
  async () => {
    const readinessProbe = { exec: { command: ['sh', '-c', 'test ! -e /sick/$(uname -n)'] }, periodSeconds: 1 }
    const command = ['sh', '-c', 'trap exit TERM; sleep 9999 & wait']
    const volumeSource = { secret: { secretName: 'sick', optional: true } }
    const shop = await create('shop', {
      numberOfInstances: 2,
      sidecars: [{ name: 'log', image: 'lab', command, readinessProbe }],
      additionalVolumes: [{ name: 'sick', mountPath: '/sick', targetContainers: ['log'], volumeSource }],
    })
    assert.equal(await shop.settled(), 'shop-0')
    const old = await uids(shop)
    await run('create secret generic sick --from-literal=shop-0=yes')
    await shows('sts/shop', '.status.readyReplicas', '1')

    await shop.change({ sidecars: null, additionalVolumes: null })
    await becomes('the status', () => field('pg/shop', '.status'), /"UpdateFailed"|1 of 2 pods are there/)
    assert.match(await field('pg/shop', '.status.reason'), /pod shop-0 is not ready/)
    assert.deepEqual(await uids(shop), old)

    await run(`annotate pg/shop ${SWITCHOVER_REQUEST}=${JSON.stringify({ from: 'shop-0', to: 'shop-1' })}`)
    await replaced(shop, old)
  },
)
