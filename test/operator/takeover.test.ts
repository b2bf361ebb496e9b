// A cluster of the first release, through an upgrade of operator and image and a change of all its system passwords.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { buildRelease, sh } from '../harness/checkouts.ts'
import { Clients } from '../harness/operator/clients.ts'
import type { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { defineKinds, kubectl, type OperatorLab, startImageLab } from '../harness/operator/operator-lab.ts'
import { memberImage } from '../harness/pods/image.ts'
import { stagePrograms } from '../harness/programs.ts'
import { removeTree } from '../harness/remove-tree.ts'
import {
  behaviour,
  create,
  eventually,
  field,
  place,
  poolers,
  poolersForgetOldPasswords,
  reconfigure,
  replaced,
  run,
  shows,
  uids,
  useOperator,
} from './installation.ts'

const RELEASE = 'fee2955'
const PROGRAMS = ['operator', 'router', 'image/configure', 'image/pooler', 'image/label-pod', 'image/fetch-backup']
const [OLD_IMAGE, NEW_IMAGE] = ['registry.example/matriarch:released', 'registry.example/matriarch:latest']

const folder = mkdtempSync(join(tmpdir(), 'matriarch-released-'))
const release = join(folder, 'release')
let shop: ManagedCluster

const apply = (objects: string): Promise<string> =>
  kubectl(place.lab.api, ['apply', '--validate=false', '-f', '-'], objects)
const clients = (service: string, user = 'app'): Clients =>
  new Clients(place, shop, { service, user, database: 'shop' })

async function start(): Promise<OperatorLab> {
  await sh('.', 'chmod 755 "$1"', folder)
  await buildRelease(
    RELEASE,
    release,
    PROGRAMS.map((name) => `dist/${name}.cjs`),
  )
  const old = memberImage(stagePrograms(release, join(folder, 'program'), { name: 'postgres', uid: 101, gid: 103 }))
  return startImageLab((image, name) => (name === OLD_IMAGE ? old : image))
}

useOperator({
  start,
  lacks: spawnSync('git', ['cat-file', '-e', RELEASE]).status !== 0 && `this checkout's history lacks ${RELEASE}`,
  prepare: async () => {
    await apply(await sh(release, '"$1" dist/operator.cjs definition', process.execPath))
    await run('wait --for=condition=Established --timeout=120s crd --all')
    await apply(readFileSync(join(release, 'examples/operator/operator.yaml'), 'utf8').replaceAll(NEW_IMAGE, OLD_IMAGE))
    const spec = { users: { app: [] }, databases: { shop: 'app' }, connectionPooler: { numberOfInstances: 1 } }
    shop = await create('shop', { numberOfInstances: 2, ...spec })
    await shop.settled()
    await clients('shop').prepare()
  },
})
after(() => removeTree(folder))

const unnoticed = (work: () => Promise<unknown>): Promise<void> => clients('shop-pooler').unnoticed(work)

function poolerReplaced(old: string): Promise<unknown> {
  return eventually('the pooler is replaced', async () => !(await poolers()).includes(old))
}

behaviour('a new operator takes the cluster over, and replaces no pod', async () => {
  const before = [await uids(shop), await poolers()]
  assert.doesNotMatch(await run('get secrets -o=name'), /shop\.applied/)
  await unnoticed(async () => {
    await defineKinds(place.lab.api)
    await apply(
      readFileSync('examples/operator/operator.yaml', 'utf8').replace(
        `docker_image: ${NEW_IMAGE}`,
        `docker_image: ${OLD_IMAGE}`,
      ),
    )
    await shows('secret/shop.applied', '.kind', 'Secret')
    await shop.change({ postgresql: { parameters: { work_mem: '9MB' } } })
    assert.equal(await shop.ask(await shop.settled(), 'SHOW work_mem'), '9MB')
  })
  assert.deepEqual([await uids(shop), await poolers()], before)
})

behaviour("with the released image the routers' password changes too, though clients may notice", async () => {
  const old = await uids(shop)
  await shop.editSecret('shop.agents', { 'router-password': 'new-router' })
  await replaced(shop, old)
  await poolersForgetOldPasswords(shop)
  assert.equal(await clients('shop-pooler').ask('SELECT pg_is_in_recovery()'), 'f')
})

behaviour('members and pooler get the new image', async () => {
  const [old, pooler] = [await uids(shop), await poolers()]
  await unnoticed(async () => {
    await reconfigure({})
    await replaced(shop, old)
    await poolerReplaced(pooler)
  })
  assert.equal(await field('pods', '.items[*].spec.containers[0].image'), Array(3).fill(NEW_IMAGE).join(' '))
})

const editUser = (user: string): Promise<unknown> => shop.editSecret(shop.secretOf(user), { password: `new-${user}` })

/** @returns the status with which the leader answers a request that needs a password */
async function answerTo(login: string): Promise<number> {
  const headers = { authorization: `Basic ${btoa(login)}` }
  return (await fetch(`http://${(await shop.addresses('shop'))[0]}:8008/routing?router=test`, { headers })).status
}

behaviour('the passwords of superuser, replication, REST API and pooler change', async () => {
  const [old, pooler] = [await uids(shop), await poolers()]
  const users = ['postgres', 'standby', 'pooler']
  const before = await Promise.all(users.map((user) => shop.credential(user, 'password')))
  const rest = await shop.secret('shop.agents', 'password')
  await unnoticed(async () => {
    await Promise.all([
      editUser('postgres'),
      editUser('standby'),
      shop.editSecret('shop.agents', { password: 'new-rest' }),
    ])
    await replaced(shop, old)
    await editUser('pooler')
    await poolerReplaced(pooler)
    await shop.change({ postgresql: { parameters: { work_mem: '10MB' } } })
    assert.equal(await shop.ask(await shop.settled(), 'SHOW work_mem'), '10MB')
  })
  const streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
  assert.equal(await clients('shop', 'postgres').ask(streaming), '1')
  for (const [i, user] of users.entries()) {
    assert(await shop.admits('shop-0', user, `new-${user}`))
    assert(!(await shop.admits('shop-0', user, before[i] ?? '')))
  }
  assert.deepEqual([await answerTo('operator:new-rest'), await answerTo(`operator:${rest}`)], [200, 401])
})
