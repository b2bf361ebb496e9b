import { test } from 'node:test'
import { backupStories } from '../support/backup-stories.ts'
import { backupFile, shareRepository, withoutPgBackRest } from '../support/pgbackrest.ts'

const skip = withoutPgBackRest(process.env['PGBIN'])

if (skip) test('the backup tests with pgBackRest, which are skipped because it is not available', { skip }, () => {})
else
  backupStories({
    section: {},
    env: (folder) => ({ PGBACKREST_CONFIG: backupFile(folder) }),
    share: shareRepository,
    afterFailover: /\d+F_\d+-\d+I \| incremental .*\| +2 \|/,
  })
