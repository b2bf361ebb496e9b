import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { textAt } from '../../src/operator/core/fields.ts'
import { newAuthority, newServerCertificate } from '../../src/system/x509.ts'
import { answers, applyCluster, run, running, statusSays, story, useKubernetes } from './site.ts'

useKubernetes()

const BLUE = { annotations: { 'acid.zalan.do/controller': 'blue' } }
const STOPPED = { numberOfInstances: 0 }
const ASK_FOR_TLS = Buffer.from('0000000804d2162f', 'hex')

const change = (spec: object): Promise<string> =>
  run('kubectl patch pg orders --type merge -p "$(cat)"', JSON.stringify({ spec }))

story('an operator takes only the clusters that have its id, in each of its namespaces', async () => {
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
})

story('a cluster waits for a Secret as cert-manager writes it, and then shows that certificate', async () => {
  const tls = { secretName: 'issued', caFile: 'ca.crt' }
  await applyCluster('orders', { numberOfInstances: 2, tls, users: { app: [] } }, BLUE)
  await statusSays('orders', 'reason', /Secret issued, which is not there/)
  const validity = { fromMs: Date.now() - 86_400_000, untilMs: Date.now() + 86_400_000 }
  const issuer = newAuthority('issuer', validity)
  const { certificate, key } = newServerCertificate(issuer, ['db.example'], validity)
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
})

story('a parameter that is not in force is named in the status until it is corrected', async () => {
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
})

story('a line of pg_hba that PostgreSQL refuses is named', async () => {
  await change({ patroni: { pg_hba: ['local all all trust', 'host all all all scram-sha256'] } })
  await statusSays('orders', 'reason', /^spec.patroni.pg_hba: .*scram-sha256/)
  await change({ patroni: { pg_hba: null } })
  await running('orders')
})

story('the node of the leader is drained while the manifest is invalid', async () => {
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
  'a stopped cluster that starts with fewer members keeps the last commits of a leader that is scaled away',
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
