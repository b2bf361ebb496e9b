import assert from 'node:assert/strict'
import { textAt } from '../support/json-paths.ts'
import { answers, applyCluster, run, running, statusSays, story, useKubernetes, WITH_BACKUPS } from './site.ts'

useKubernetes()

story('an administrator of three namespaces installs an operator that has no right beyond them', async () => {
  await run('kubectl apply -f charts/matriarch-operator/crds/definitions.yaml')
  await run('kubectl create namespace ops && kubectl create namespace shop')
  for (const namespace of ['ops', 'default', 'shop'])
    await run(`kubectl create rolebinding owner -n ${namespace} --clusterrole=cluster-admin --user=owner`)
  const settings = ['network_policy', 'postgres_team_crd', 'persistent_volume_claim_deletion', 'secrets_deletion']
  const values = `image=lab,watchNodes=false,${settings.map((name) => `settings.enable_${name}=true`).join()}`
  await run(
    `helm install ours charts/matriarch-operator -n ops --kube-as-user=owner --skip-crds --set ${values} --set 'watchedNamespaces={default,shop}' --wait`,
  )
  const may = (what: string): Promise<string> =>
    run(`kubectl auth can-i --as=system:serviceaccount:ops:ours ${what} || true`)
  const beyond = ['list secrets -A', 'list pods -A', 'get secrets -n kube-system', 'get secrets -n ops', 'get nodes']
  assert.deepEqual(await Promise.all(['get secrets', ...beyond].map(may)), ['yes\n', ...beyond.map(() => 'no\n')])
})

story(
  'an operator with rights in only those namespaces gives a cluster its pooler, team roles, a backup and a rolling update',
  async () => {
    const team = { metadata: { name: 'more' }, spec: { additionalMembers: { shop: ['tia'] } } }
    await run('kubectl apply -f -', JSON.stringify({ apiVersion: 'acid.zalan.do/v1', kind: 'PostgresTeam', ...team }))
    const spec = { ...WITH_BACKUPS, teamId: 'shop', numberOfInstances: 2, connectionPooler: { numberOfInstances: 1 } }
    await applyCluster('orders', spec)
    const leader = await running('orders')
    await answers(leader, "SELECT rolcanlogin FROM pg_roles WHERE rolname = 'tia'", 't')
    await statusSays('orders', 'backup.lastFinishedAt', /./)
    await applyCluster('orders', { ...spec, podAnnotations: { changed: 'yes' } })
    assert.notEqual(await running('orders'), leader)
  },
)

story(
  'if the operator may not read nodes, a drain ends once the leader is moved with kubectl matriarch promote',
  async () => {
    const leader = await running('orders')
    const other = leader === 'orders-0' ? 'orders-1' : 'orders-0'
    const node = await run(`kubectl get pod ${leader} -o jsonpath={.spec.nodeName}`)
    await Promise.all([
      run(`kubectl drain ${node} --delete-emptydir-data --pod-selector=cluster-name=orders`),
      run(`kubectl matriarch promote orders ${other}`),
    ])
    // The status follows a change of leader with the operator's next round.
    await statusSays('orders', 'currentPrimary', new RegExp(other))
    assert.equal(textAt(await statusSays('orders', 'phase', /Healthy/), 'status', 'currentPrimary'), other)
  },
)

story('deleting a cluster removes all the objects that the operator made for it', async () => {
  await run('kubectl delete pg orders')
  const kinds = 'statefulsets,deployments,services,secrets,configmaps,roles,rolebindings,pdb,networkpolicies'
  assert.equal(await run(`kubectl get ${kinds} -l cluster-name=orders -o name`), '')
})

story(
  "a namespace with clusters can be deleted, although the operator's RBAC permissions are deleted with it",
  async () => {
    await applyCluster('orders', {}, { namespace: 'shop' })
    await applyCluster('guarded', { numberOfInstances: 0, deletionProtection: true }, { namespace: 'shop' })
    await applyCluster('other', { numberOfInstances: 0 })
    await run('kubectl wait -n shop --for=condition=Ready pg/orders --timeout=280s')
    await run("kubectl wait --for='jsonpath={.metadata.finalizers}' pg --all -A --timeout=280s")
    await run('kubectl delete namespace shop --timeout=200s')
    assert.match(
      await run("kubectl get pg -A -o 'jsonpath={.items[*].metadata.finalizers}'"),
      /^\["postgres-operator[.\w]+"\]$/,
    )
  },
)
