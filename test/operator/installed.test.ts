// Tests what a platform team sets and uses: the chart, pull secrets, labels, metrics, psql and the support bundle.
import assert from 'node:assert/strict'
import { sleep, until } from '../harness/wait.ts'
import { applyCluster, inPod, major, run, running, statusSays, story, useKubernetes } from './site.ts'

useKubernetes()

const SPEC = {
  numberOfInstances: 2,
  connectionPooler: { numberOfInstances: 1 },
  enableLogicalBackup: true,
  logicalBackupSchedule: '0 0 29 2 *',
  imagePullSecrets: [{ name: 'own' }],
  nodeSelector: { 'kubernetes.io/os': 'linux' },
  podLabels: { tier: 'gold', 'spilo-role': 'master' },
  env: [{ name: 'INNOCENT', value: 'LEAK-variable' }],
  envFrom: [{ secretRef: { name: 'keys' } }],
  podAnnotations: { note: 'LEAK-annotation' },
  // This sidecar prints every secret that it has.
  sidecars: [
    {
      name: 'talker',
      image: 'lab',
      command: [
        'sh',
        '-c',
        'trap exit TERM; echo talks "$POSTGRES_PASSWORD" "$A" "$B" "$0"; sleep 9999 & wait',
        'LEAK-argument',
      ],
      env: [
        { name: 'A', valueFrom: { secretKeyRef: { name: 'keys', key: 'A' } } },
        { name: 'B', value: 'LEAK-sidecar' },
      ],
    },
  ],
}
const pullSecret = (name: string, namespace = 'default'): Promise<string> =>
  run(
    `kubectl create secret docker-registry ${name} -n ${namespace} --docker-server=registry.example --docker-username=u --docker-password=LEAK-registry`,
  )
const each = (objects: string, path: string): Promise<string> =>
  run(`kubectl get ${objects} -o 'jsonpath={range .items[*]}{${path}};{end}'`)

story(
  "the chart installs two operator replicas that get ready, and a cluster's status names a missing pull secret until it is created",
  async () => {
    const settings = 'settings.image_pull_secrets=registry,settings.logical_backup_docker_image=lab'
    await run(
      'kubectl create namespace postgres-operator && kubectl label nodes --all --overwrite kubernetes.io/os=linux',
    )
    await pullSecret('registry', 'postgres-operator')
    await run(
      `helm install ours charts/matriarch-operator -n postgres-operator --set image=lab,replicas=2,${settings} --wait`,
    )
    await run('kubectl create secret generic keys --from-literal=A=LEAK-secret')
    await pullSecret('own')
    const parameters = { 'app.key': 'LEAK-parameter', work_mem: '9MB' }
    await applyCluster('orders', { ...SPEC, postgresql: { version: major(), parameters } })
    await statusSays('orders', 'reason', /the image pull Secret registry is missing in the namespace default/)
    await pullSecret('registry')
    await running('orders')
  },
)

story(
  "all pods have the configured pull secrets, labels and node selector, and the cluster's Service selects only the leader",
  async () => {
    const leader = await running('orders')
    assert.equal(await each('pods -l tier=gold', '.spec.imagePullSecrets[*].name'), 'own registry;'.repeat(3))
    assert.equal(await each('pods', '.spec.nodeSelector.*'), 'linux;'.repeat(3))
    assert.equal(
      await each('cronjobs', '.spec.jobTemplate.spec.template.spec.imagePullSecrets[*].name'),
      'own registry;',
    )
    assert.equal(await each('pods -n postgres-operator', '.spec.imagePullSecrets[*].name'), 'registry;'.repeat(2))
    assert.equal(await each('pods -l spilo-role=master', '.metadata.name'), `${leader};`)
    await statusSays('orders', 'reason', /spec\.podLabels\.spilo-role/)
  },
)

story(
  'of two operator replicas, one reports the cluster in its metrics, and the other reports that it is not the leading operator',
  async () => {
    const addresses = (await each('pods -n postgres-operator', '.status.podIP')).split(';').filter(Boolean)
    const scrape = (address: string): Promise<string> =>
      fetch(`http://${address}:8080/metrics`).then((answer) => answer.text())
    const texts = await until('the cluster is ready', 60_000, async () => {
      const all = (await sleep(500).then(() => Promise.all(addresses.map(scrape)))).join('')
      return all.includes('{namespace="default",cluster="orders",condition="Ready"} 1') && all
    })
    assert.deepEqual(texts.match(/(?<=^matriarch_operator_leader )\d/gm)?.toSorted(), ['0', '1'])
    assert.deepEqual(texts.match(/(?<=_clusters\{status="Running"\} )\d/g), ['1'])
    assert.match(texts, /^matriarch_operator_reconciles_total [1-9]/m)
  },
)

/** The lab's nodes do not serve `kubectl exec`. This kubectl prints its arguments for that command, and the test runs them in the pod. */
async function execOf(line: string): Promise<string | null> {
  const script = `#!/bin/sh\n[ "$1" = exec ] && exec printf '%s\\0' "$@"\nexec ${(await run('command -v kubectl')).trim()} "$@"\n`
  await run('mkdir -p "$HOME/shim" && cat >"$HOME/shim/kubectl" && chmod +x "$HOME/shim/kubectl"', script)
  const args = (await run(`PATH="$HOME/shim:$PATH" ${line}`)).split('\0').slice(0, -1)
  // `env -C /` is needed because the lab leaves the working directory outside the container, and psql then cannot find its own executable.
  const withComplaint = ['env', '-C', '/', 'sh', '-c', '"$@" 2>&1 || echo "exit code $?"', 'sh']
  return inPod(args[args.indexOf('--') - 1] ?? '', [...withComplaint, ...args.slice(args.indexOf('--') + 1)])
}

story('psql logs in as the superuser on the leader or a replica', async () => {
  const query = `-- -Atc "SELECT user, current_database(), pg_is_in_recovery(), '\\$HOME'"`
  assert.equal(await execOf(`kubectl matriarch psql orders ${query}`), 'postgres|postgres|f|$HOME\n')
  assert.equal(
    await execOf(`kubectl matriarch psql orders --replica ${query} template1`),
    'postgres|template1|t|$HOME\n',
  )
  await assert.rejects(run('kubectl matriarch psql billing'), /"billing" not found/)
})

story('the support bundle has objects and logs, and neither planted nor generated secrets', async () => {
  assert.match(await run('kubectl logs orders-0 -c talker'), /talks \w{20,} LEAK-secret LEAK-sidecar LEAK-argument/)
  await run('cd && kubectl matriarch report orders -o report.tar.gz')
  const text = await run('cd && tar -xzOf report.tar.gz')
  const values = await run(
    `kubectl get secrets -o go-template='{{range .items}}{{range $key, $value := .data}}{{if not (eq $key "username" "host" "port" "database")}}{{$value}} {{end}}{{end}}{{end}}'`,
  )
  const secrets = values.split(' ').flatMap((value) => [value, atob(value)])
  const long = secrets.filter((one) => one.length > 16)
  assert.ok(long.length > 10)
  assert.deepEqual(
    ['LEAK', ...long].filter((one) => text.includes(one)),
    [],
  )
  for (const kept of [
    /talks \*\*\* \*\*\* \*\*\* \*\*\*/,
    /"work_mem": "9MB"/,
    /the leader with the lock/,
    /This operator works/,
  ])
    assert.match(text, kept)
  const paths = await run('cd && tar -tzf report.tar.gz')
  for (const path of ['statefulsets.json', 'events.json', 'cronjobs.json', 'operator.json', 'connection-pooler.log'])
    assert.ok(paths.includes(path), `${path} is not in ${paths}`)
})

story('a user who may not read Secrets gets a bundle without logs', async () => {
  await run('kubectl create role reader --verb=get,list --resource=postgresqls,pods,pods/log,statefulsets')
  await run('kubectl create rolebinding reader --role=reader --user=reader')
  await run(
    `cd && cp "$KUBECONFIG" reader && kubectl --kubeconfig=reader config set "users.$(kubectl config view -o 'jsonpath={.users[0].name}').act-as" reader`,
  )
  const said = await run('cd && kubectl matriarch report orders --kubeconfig reader -o reader.tar.gz')
  assert.match(said, /Not included: secrets.*logs and diagnoses are left out/s)
  assert.doesNotMatch(await run('cd && tar -xzOf reader.tar.gz'), /LEAK|the leader with the lock/)
})
