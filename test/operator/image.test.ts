// Operator, members and pooler all run from the file system that buildah makes of the Containerfile.
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { sh } from '../harness/checkouts.ts'
import { Clients } from '../harness/operator/clients.ts'
import { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { startOperatorLab } from '../harness/operator/operator-lab.ts'
import { removeTree } from '../harness/remove-tree.ts'
import { ARGUMENTS, type BuiltImage, buildah, buildContext, buildImage } from './built-image.ts'
import { behaviour, create, place, run, useOperator } from './installation.ts'
import { tokenLogins } from './token-logins.ts'

const folder = mkdtempSync(join(tmpdir(), 'matriarch-buildah-'))
let built: BuiltImage

useOperator({
  start: async () => {
    built = await buildImage(folder)
    return startOperatorLab({}, () => built.image)
  },
})
after(async () => {
  await built?.close()
  await removeTree(folder)
})

const shop = (): ManagedCluster => new ManagedCluster(place.lab, 'shop')
const clients = (service: string): Clients => new Clients(place, shop(), { service, user: 'app', database: 'shop' })

behaviour(
  'the image has OCI labels, lists the extension package that could not be installed, and has no private key, setuid file or writable /etc/passwd',
  async () => {
    const { configuration, image } = built
    assert.equal(configuration.User, '101:103')
    const labels = ['title', 'version', 'revision'].map(
      (name) => configuration.Labels[`org.opencontainers.image.${name}`],
    )
    assert.deepEqual(labels, ['Matriarch', ARGUMENTS.VERSION, ARGUMENTS.REVISION])
    assert.equal(
      readFileSync(join(image.root, 'usr/lib/matriarch-image/absent-packages'), 'utf8'),
      'postgresql-15-pgvector\n',
    )
    assert.equal(
      await sh(image.root, 'find . -type f -perm /6000; find etc/passwd -perm /022; find etc/ssl/private -type f'),
      '',
    )
  },
)

behaviour('a build for arm64 copies the package for arm64', async () => {
  const context = buildContext(join(folder, 'arm64'))
  for (const kind of ['amd64', 'arm64']) writeFileSync(join(context, `dist/packages/matriarch_1.2.3_${kind}.deb`), kind)
  // The RUN steps are removed, because this machine may not be able to run arm64 programs.
  const copying = readFileSync('packaging/image/Containerfile', 'utf8').replace(/^RUN .*$/gm, '')
  writeFileSync(join(context, 'Containerfile'), copying)
  await buildah(
    'build',
    '--isolation=chroot',
    '--from=scratch',
    '--platform=linux/arm64',
    `--output=${folder}/copied`,
    context,
  )
  assert.equal(readFileSync(join(folder, 'copied/tmp/matriarch.deb'), 'utf8'), 'arm64')
})

behaviour("a cluster bootstraps with the image's locale and extensions, and the pooler serves it", async () => {
  const postgresql = { version: ARGUMENTS.MAJORS, parameters: { shared_buffers: '16MB' } }
  const spec = { users: { app: [] }, databases: { shop: 'app' }, connectionPooler: { numberOfInstances: 1 } }
  const leader = await (await create('shop', { postgresql, ...spec })).settled()
  const absent = await place.lab.container(leader).run(['cat', '/usr/lib/matriarch-image/absent-packages'], 30_000)
  assert.equal(absent, 'postgresql-15-pgvector\n', 'the pod has the file system of the image')
  const locale = 'SELECT datcollate FROM pg_database WHERE datname = current_database()'
  assert.equal(await clients('shop-pooler').ask(locale), 'en_US.UTF-8')
  assert.equal(await clients('shop-pooler').ask('CREATE EXTENSION citext; SELECT 1'), '1')
  assert.equal(await shop().ask(leader, 'SHOW extwlist.extensions'), '')
  await run('delete pg/shop')
})

tokenLogins()
