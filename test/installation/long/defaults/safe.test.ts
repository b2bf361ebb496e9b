import { test } from 'node:test'
import { partitionLosesNothing, powerCutLosesNothing } from './commits.ts'
import { checkDefaults } from './properties.ts'
import { WAYS } from './ways.ts'

for (const [way, { make, hasFaults }] of Object.entries(WAYS))
  test(`a cluster from ${way} is safe by default`, { timeout: 1_200_000 }, async (t) => {
    const running = await make(t)
    await checkDefaults(t, running)
    if (!hasFaults) return
    await t.test('a partition of the primary loses no acknowledged commit, also of clients that cancel', () =>
      partitionLosesNothing(running),
    )
    await t.test('nor does a power cut of the next primary', () => powerCutLosesNothing(running))
  })
