import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Formation, hasCitus } from '../harness/formation.ts'
import { Patroni } from '../harness/patroni.ts'
import { formationStory, LIMIT_MS, open, seconds, switchOver, withClients } from '../support/formation.ts'

const skip = hasCitus() ? false : 'Citus is not installed'

let formation: Formation

if (skip)
  test('the tests of a Citus cluster with Patroni and Matriarch members, which are skipped because Citus is not installed', {
    skip,
  }, () => {})

before(async () => {
  if (skip) return
  formation = await Formation.create(
    {
      checkout: process.cwd(),
      scope: 'shop',
      timing: { ttl: 20, loopWait: 2, retryTimeout: 3 },
      purpose: 'patroni-citus',
    },
    [
      ['c1', 'c2'],
      ['w1', 'w2'],
    ],
  )
  const patroni = new Patroni(formation.cluster)
  for (const name of ['c1', 'w2']) patroni.assign(formation.cluster.member(name), 'patroni')
  await open(formation)
})

after(() => formation?.cluster.destroy())

/** Declares a test that makes `coordinator` the coordinator's leader, and switches the worker over twice: from Matriarch to Patroni and back. */
const told = skip
  ? (): void => {}
  : (title: string, coordinator: string): void =>
      formationStory(
        title,
        () => formation,
        async (t) => {
          if ((await formation.leader(0, LIMIT_MS)).name !== coordinator) await switchOver(formation, 0)
          await formation.knows([0, 1], LIMIT_MS)
          const waits: string[] = []
          const { errors } = await withClients(formation, async (clients) => {
            for (let round = 0; round < 2; round += 1) {
              const { name } = await formation.leader(1, LIMIT_MS)
              clients.newRound()
              await switchOver(formation, 1)
              await clients.goOn(LIMIT_MS)
              waits.push(`from ${name} ${seconds(clients.longestMs())}`)
              await formation.knows([1], LIMIT_MS)
            }
          })
          t.diagnostic(`longest waits ${waits.join(', ')}`)
          assert.deepEqual(errors, [])
        },
      )

told(
  '10.5 with a coordinator that Patroni runs, clients see no error when a worker switches over from Matriarch to Patroni and back',
  'c1',
)
told(
  '10.5 with a coordinator that Matriarch runs, clients see no error when a worker switches over from Matriarch to Patroni and back',
  'c2',
)
