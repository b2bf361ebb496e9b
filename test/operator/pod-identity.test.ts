// Tests EKS Pod Identity, with a sidecar in place of its agent and SeaweedFS in place of S3.
import { companionsBin } from '../../scripts/provision/companions.ts'
import { createBucket, S3_ENDPOINT, S3_KEYS, startObjectStorage } from '../harness/operator/object-storage.ts'
import { startOperatorLab } from '../harness/operator/operator-lab.ts'
import { becomes, behaviour, create, place, shows, useOperator } from './installation.ts'

const CREDENTIALS = {
  AccessKeyId: S3_KEYS.AWS_ACCESS_KEY_ID,
  SecretAccessKey: S3_KEYS.AWS_SECRET_ACCESS_KEY,
  Token: '',
  Expiration: '2037-01-01T00:00:00Z',
}
const AGENT = `http.createServer(({ headers }, response) => {
  response.statusCode = headers.authorization === 'token-of-the-pod' ? 200 : 401
  response.end(JSON.stringify(${JSON.stringify(CREDENTIALS)}))
}).listen(2703, '127.0.0.1')`
const VARIABLES = {
  WAL_S3_BUCKET: 'backups',
  AWS_ENDPOINT: S3_ENDPOINT,
  AWS_CONTAINER_CREDENTIALS_FULL_URI: 'http://127.0.0.1:2703/v1/credentials',
  AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: '/etc/pod-identity-token',
}

useOperator({
  start: () => {
    const more = `
      ln -s ${companionsBin('sid')}/pgbackrest /usr/local/bin/
      printf token-of-the-pod > ${VARIABLES.AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE}
    `
    return startOperatorLab({}, (image) => ({ ...image, setUp: image.setUp + more }))
  },
  prepare: async () => {
    await startObjectStorage(place.lab)
    await createBucket(place.lab, 'backups')
  },
})

behaviour('pgBackRest makes a backup and archives WAL with the credentials of the pod identity', async () => {
  const shop = await create('shop', {
    env: Object.entries(VARIABLES).map(([name, value]) => ({ name, value })),
    sidecars: [{ name: 'identity', image: 'lab', command: ['/usr/lib/matriarch/node/node', '-e', AGENT] }],
  })
  await shows('pg/shop', '.status.backup.last', /^\d+-\d+F$/)
  await becomes('WAL is archived', () => shop.ask('shop-0', 'SELECT archived_count > 0 FROM pg_stat_archiver'), 't')
})
