import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { agentAt } from '../../src/operator/observation.ts'
import { newAuthority, newServerCertificate } from '../../src/system/x509.ts'
import { until } from '../harness/wait.ts'
import { textAt } from '../support/json-paths.ts'
import { answers, applyCluster, major, run, running, statusSays, story, useKubernetes } from './site.ts'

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
    const postgresql = { version: major(), parameters: { wal_level: 'logical' } }
    await applyCluster('orders', { numberOfInstances: 2, postgresql, tls, users: { app: [] } }, BLUE)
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
      await change({ postgresql: { parameters: { [name]: null } } })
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

story(
  "if the leader's node is cordoned while the replica lacks a logical slot, the status says why the switchover waits, and names a command that carries it out",
  async () => {
    const leader = await running('orders')
    const other = leader === 'orders-0' ? 'orders-1' : 'orders-0'
    // The replica needs this function to copy a slot, so hiding it keeps the slot unready.
    await answers(leader, 'ALTER FUNCTION pg_read_binary_file(text) RENAME TO hidden', 'ALTER FUNCTION')
    await change({ patroni: { slots: { cdc: { type: 'logical', database: 'postgres', plugin: 'test_decoding' } } } })
    const ip = await run(`kubectl get pod ${leader} -o jsonpath={.status.podIP}`)
    const ca = await run("kubectl get secret orders.rest -o jsonpath='{.data.ca\\.crt}' | base64 -d")
    const agent = agentAt(ip, '', { ca, servername: 'orders-pods' })
    await until('the slot is recorded', 120_000, async () =>
      (await agent.cluster()).members.some(({ unready_slots: slots }) => slots?.includes('cdc')),
    )
    await run(`kubectl cordon $(kubectl get pod ${leader} -o jsonpath={.spec.nodeName})`)
    const reason = textAt(await statusSays('orders', 'reason', /ready for logical slot cdc/), 'status', 'reason')
    await assert.rejects(run(`kubectl matriarch promote orders ${other}`), /lacks logical slot cdc/)
    await run(reason.slice(reason.indexOf('kubectl matriarch promote')))
    await statusSays('orders', 'currentPrimary', new RegExp(other))
    await run('kubectl uncordon -l kubernetes.io/hostname')
    await answers(other, 'ALTER FUNCTION hidden(text) RENAME TO pg_read_binary_file', 'ALTER FUNCTION')
    await change({ patroni: { slots: null } })
  },
)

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
