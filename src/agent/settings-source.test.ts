import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { LogBook } from '../../test/support/real.ts'
import { MemberProblems } from '../cluster/reports/member-problem.ts'
import { MINIMUM_TIMING } from '../cluster/settings/settings.ts'
import { loadConfiguration } from '../config/configuration.ts'
import { effectiveConfig } from '../config/effective.ts'
import { readEnvironment } from '../config/environment.ts'
import { hostFacts, SettingsSource } from './settings-source.ts'

for (const origin of ['a file', 'a variable'])
  test(`with the configuration in ${origin}, a reload takes a changed secret, and keeps the old one if its file is bad`, async (t) => {
    const folder = await mkdtemp(join(tmpdir(), 'matriarch-reload-'))
    t.after(() => rm(folder, { recursive: true }))
    const secret = join(folder, 'secret')
    const text = `{scope: s, name: n, restapi: {listen: 'h:1'}, raft: {password_file: ${secret}},
      postgresql: {listen: 'h:2', data_dir: /d, authentication: {replication: {username: r, password_file: ${secret}}}}}`
    const path = origin === 'a file' ? join(folder, 'patroni.yml') : null
    const environment = readEnvironment(path === null ? { PATRONI_CONFIGURATION: text } : {})
    if (path !== null) await writeFile(path, text)
    await writeFile(secret, 'planted 1')
    const loaded = await loadConfiguration({ path, env: environment })
    assert.ok(loaded.kind === 'ok')
    const first = effectiveConfig({ local: loaded.local, dynamic: {}, previous: null, place: hostFacts() })
    assert.ok(first.kind === 'ok')
    const log = new LogBook()
    const source = new SettingsSource(first.config, loaded.local, { path, environment }, MINIMUM_TIMING, {
      log,
      problems: new MemberProblems(),
    })
    const reload = async (content: string): Promise<unknown> => {
      await writeFile(secret, content)
      return [await source.reloadLocal(), source.config.postgresql.replication.password]
    }

    assert.deepEqual(await reload('planted 1\n'), [false, 'planted 1'])
    assert.deepEqual(await reload(''), [false, 'planted 1'])
    assert.ok(log.has(`replication.password_file: ${secret}: is empty`))
    assert.ok(source.changeDynamic({ ttl: 40 }))
    assert.deepEqual(source.config.postgresql.replication, { username: 'r', password: 'planted 1', options: {} })
    assert.deepEqual(await reload('planted 2'), [true, 'planted 2'])
    assert.ok(log.has('warning: raft.password has changed, but a reload does not apply it'))
    assert.ok(!log.has('planted'))
  })
