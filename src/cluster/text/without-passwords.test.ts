import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withoutPasswords } from './without-passwords.ts'

test('passwords in SQL and in connection strings are masked, and the rest of the query is kept', () => {
  const cases = [
    ["ALTER ROLE web PASSWORD 'a''b' VALID UNTIL 'x'", "ALTER ROLE web PASSWORD '***' VALID UNTIL 'x'"],
    ["CREATE USER web WITH ENCRYPTED PASSWORD 'cut of", "CREATE USER web WITH ENCRYPTED PASSWORD '***'"],
    ["ALTER ROLE web PASSWORD E'a'", "ALTER ROLE web PASSWORD E'***'"],
    ['ALTER ROLE web PASSWORD $x$secret$x$', 'ALTER ROLE web PASSWORD ***'],
    [
      "CREATE SUBSCRIPTION s CONNECTION 'host=a password=b user=c'",
      "CREATE SUBSCRIPTION s CONNECTION 'host=a password=*** user=c'",
    ],
    ["SELECT dblink('postgres://u:secret@h/d')", "SELECT dblink('postgres://u:***@h/d')"],
    ['SELECT password FROM users WHERE id = $1', 'SELECT password FROM users WHERE id = $1'],
  ] as const
  for (const [query, shown] of cases) assert.equal(withoutPasswords(query), shown)
})
