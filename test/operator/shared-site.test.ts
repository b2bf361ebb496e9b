import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { newAuthority, newServerCertificate } from '../../src/system/x509.ts'
import { textAt } from '../support/json-paths.ts'
import { answers, applyCluster, run, running, statusSays, story, useKubernetes } from './site.ts'

useKubernetes()

const BLUE = { annotations: { 'acid.zalan.do/controller': 'blue' } }
const STOPPED = { numberOfInstances: 0 }
const ASK_FOR_TLS = Buffer.from('0000000804d2162f', 'hex')

const change = (spec: object): Promise<string> =>
  run('kubectl patch pg orders --type merge -p "$(cat)"', JSON.stringify({ spec }))

story(
  'an operator with a controller ID manages only the clusters that are annotated with that ID and are in a namespace that it watches',
  async () => {
    await run('kubectl create namespace shop && kubectl create namespace other')
    await run(
      "helm install ours examples/operator/chart --set image=lab,controllerId=blue --set 'watchedNamespaces={default,shop}' --wait",
    )
    await applyCluster('unmarked', STOPPED)
    await applyCluster('green', STOPPED, { annotations: { 'acid.zalan.do/controller': 'green' } })
    await applyCluster('outside', STOPPED, { ...BLUE, namespace: 'other' })
    for (const namespace of ['shop', 'default']) {
      await applyCluster('taken', STOPPED, { ...BLUE, namespace })
      await run(`kubectl wait -n ${namespace} pg/taken --for=condition=Ready --timeout=200s`)
    }
    assert.equal(await run("kubectl get statefulsets -A -o 'jsonpath={.items[*].metadata.name}'"), 'taken taken')
  },
)

story(
  'a cluster whose TLS Secret is missing waits for it, and serves its certificate once the Secret exists in the format of cert-manager',
  async () => {
    const tls = { secretName: 'issued', caFile: 'ca.crt' }
    await applyCluster('orders', { numberOfInstances: 2, tls, users: { app: [] } }, BLUE)
    await statusSays('orders', 'reason', /Secret issued, which is not there/)
    const validity = { fromMs: Date.now() - 86_400_000, untilMs: Date.now() + 86_400_000 }
    const issuer = await newAuthority('issuer', validity)
    const { certificate, key } = await newServerCertificate(issuer, ['db.example'], validity)
    const stringData = { 'tls.crt': certificate, 'tls.key': key, 'ca.crt': issuer.certificate }
    const secret = {
      apiVersion: 'v1',
      kind: 'Secret',
      type: 'kubernetes.io/tls',
      metadata: { name: 'issued' },
      stringData,
    }
    await run('kubectl apply -f -', JSON.stringify(secret))
    const socket = connect(5432, await run(`kubectl get pod ${await running('orders')} -o jsonpath={.status.podIP}`))
    socket.write(ASK_FOR_TLS)
    await once(socket, 'data')
    const secure = connectTls({ socket, ca: issuer.certificate, servername: 'db.example' })
    await once(secure, 'secureConnect').finally(() => secure.destroy())
  },
)

story(
  'a PostgreSQL parameter with an unknown name or an invalid value is named in the status, and the cluster is not Ready until it is removed',
  async () => {
    for (const [name, value] of Object.entries({
      work_mem: 'lots',
      wrok_mem: '8MB',
      timezone: 'Mars',
      max_wal_senders: 'many',
    })) {
      await change({ postgresql: { parameters: { [name]: value } } })
      await statusSays('orders', 'reason', new RegExp(`^spec.postgresql.parameters.${name}: `))
      await run('kubectl wait pg/orders --for=condition=Ready=false --timeout=0')
      await change({ postgresql: { parameters: null } })
    }
    await running('orders')
  },
)

story('a pg_hba line that PostgreSQL rejects is named in the status', async () => {
  await change({ patroni: { pg_hba: ['local all all trust', 'host all all all scram-sha256'] } })
  await statusSays('orders', 'reason', /^spec.patroni.pg_hba: .*scram-sha256/)
  await change({ patroni: { pg_hba: null } })
  await running('orders')
})

story("draining the leader's node switches over to the replica, even while the manifest is invalid", async () => {
  const leader = await running('orders')
  const other = leader === 'orders-0' ? 'orders-1' : 'orders-0'
  await change({ databases: { orders: 'bob' } })
  await statusSays('orders', 'PostgresClusterStatus', /Invalid/)
  await run(`kubectl drain --delete-emptydir-data $(kubectl get pod ${leader} -o jsonpath={.spec.nodeName})`)
  const cluster = await statusSays('orders', 'currentPrimary', new RegExp(other))
  assert.match(textAt(cluster, 'status', 'reason'), /^spec.databases.orders/)
  await answers(other, 'SELECT pg_is_in_recovery()', 'f')
})

story(
  'a stopped cluster that is started with fewer members keeps its last commits, even if its last leader is the member that is removed',
  async () => {
    await change({ databases: null })
    if ((await running('orders')) === 'orders-0') await run('kubectl matriarch promote orders 1')
    await answers('orders-1', "CREATE TABLE notes AS SELECT 'last' AS word", 'SELECT 1')
    await change(STOPPED)
    await running('orders')
    await change({ numberOfInstances: 1 })
    await run('kubectl wait --for=create pod/orders-1 --timeout=200s')
    await answers(await running('orders'), 'TABLE notes', 'last')
  },
)
