// The parsers that are ours. JSON documents are left to the property tests of their schemas.
import { parseEntry } from '../../src/api/access/allowlist.ts'
import { parseTarget } from '../../src/api/request.ts'
import { parseMoment } from '../../src/backup/core/restorable.ts'
import { parseWalGLine } from '../../src/backup/tools/archive-files.ts'
import { hostsIn } from '../../src/cluster/connections/listed-hosts.ts'
import { parseStandbyNames } from '../../src/cluster/connections/standby-names.ts'
import { parseBaseBackupLine } from '../../src/cluster/reports/work-progress.ts'
import { lastDueMs, nextDueMs, parseSchedule } from '../../src/cluster/settings/backup-plan.ts'
import { splitHostPort } from '../../src/cluster/text/host-port.ts'
import { epochMs, parseTimestamp } from '../../src/cluster/text/timestamp.ts'
import { parseBool, parseInteger, parseReal } from '../../src/cluster/text/values.ts'
import { readPitr } from '../../src/cluster/wal/pitr-reason.ts'
import { parseTimelineHistory } from '../../src/cluster/wal/timeline.ts'
import { accessRuleMistake } from '../../src/config/validation/access-rules.ts'
import { lockedOut } from '../../src/config/validation/own-access.ts'
import { resolveScalar } from '../../src/config/yaml/yaml-scalars.ts'
import { serviceKeywords } from '../../src/ctl/sql/keywords.ts'
import { parseContents } from '../../src/ctl/undo/missing-objects.ts'
import { Frames } from '../../src/dcs/zookeeper/wire/frames.ts'
import { JuteReader, MalformedAnswerError } from '../../src/dcs/zookeeper/wire/jute.ts'
import { readMulti, readWelcome } from '../../src/dcs/zookeeper/wire/protocol.ts'
import { parseAnswer } from '../../src/http/answer.ts'
import { parseTemplate } from '../../src/log/template.ts'
import { parseEndOfWal, parseWalRecord, transactionEndMs } from '../../src/pg-tools/wal-record.ts'
import { rulesIn } from '../../src/postgres/configuration/edits/edits.ts'
import { settingsIn } from '../../src/postgres/configuration/files/layout.ts'
import { parseConninfo } from '../../src/postgres/connection/conninfo.ts'
import { readFirstMessage } from '../../src/postgres/connection/readiness.ts'
import { parseControlData } from '../../src/postgres/control-data.ts'
import { parsePostmasterFile } from '../../src/postgres/processes/postmaster-file.ts'
import { parseStat } from '../../src/postgres/processes/process-table.ts'
import { fatalLine } from '../../src/postgres/server-log/fatal-line.ts'
import { splitShellWords } from '../../src/postgres/tools/shell-words.ts'
import { decodeRecords, encodeRecord } from '../../src/raft/storage/record.ts'
import { FrameReader, frame, TextReader, wholeText } from '../../src/raft/transport/frames.ts'
import { parseHello, printHello } from '../../src/raft/transport/hello.ts'
import { parsePacket, printPacket } from '../../src/raft/transport/wire.ts'
import { parseServers } from '../../src/router/haproxy/runtime.ts'
import { parseIniLine } from '../../src/router/pgbouncer/ini-files.ts'
import { controlDataTexts, timestampTexts } from '../support/hostile-texts.ts'
import type { Target } from './fuzz.ts'

const NOW_MS = Date.parse('2030-01-01T00:00:00Z')
const bytes = (text: string): Buffer => Buffer.from(text, 'latin1')
const latin1 = (buffer: Buffer): string => buffer.toString('latin1')
const hex = (digits: string): string => latin1(Buffer.from(digits.replaceAll(' ', ''), 'hex'))
const REQUEST = Buffer.from(printPacket({ kind: 'request', number: 1, body: { a: 'b' } }))

export const TARGETS: Readonly<Record<string, Target>> = {
  cron: {
    parse: (text) => {
      const schedule = parseSchedule(text)
      return schedule && [lastDueMs(schedule, NOW_MS), nextDueMs(schedule, NOW_MS)]
    },
    samples: ['*/5 1-3,7 29 feb 0-sun', '30 0 2 31 * 1/2', '@weekly', 'sunday 02:00', 'every 6 hours'],
  },
  dates: {
    parse: (text) => {
      const at = parseTimestamp(text, { year: 2030, month: 1, day: 1 })
      return [at && epochMs(at), parseMoment(text, NOW_MS)]
    },
    samples: ['2030-05-01T10:00:00.123456+02:00', 'Wed, 1 May 2030 10:00 pm UTC', '05/01/2030', '2 hours ago'],
    generator: timestampTexts,
  },
  libpq: {
    parse: parseConninfo,
    samples: ["host=a,b port = 5432 password='x\\' y'", 'postgresql://u:p%40@[::1]:5432,b/db?sslmode=require&a=b'],
  },
  'pg-service': { parse: (text) => serviceKeywords(text, 'a'), samples: ['# c\n[a]\nhost=x\nport = 1\n[b]\n'] },
  'postgresql-conf': {
    parse: settingsIn,
    samples: ["# c\nwork_mem = '4MB' # d\nprimary_conninfo = 'a=''b'' \\\\'\ninclude 'x.conf'\nport 5432\n"],
  },
  'pg-hba': {
    parse: (text) => [rulesIn(text), accessRuleMistake(text), hostsIn([text]), lockedOut([text], {})],
    samples: [
      'hostssl replication replicator 192.0.2.1/32 scram-sha-256 # c',
      'host "a b",all +c 192.0.2.0 255.255.255.0 ldap ldapprefix="cn=" \\\n x=y',
      'local all all peer',
    ],
  },
  'standby-names': { parse: parseStandbyNames, samples: ['ANY 2 (a, "b ""c", *)', 'FIRST 1 (a)', 'a,b'] },
  units: {
    parse: (text) => [parseInteger(text, 'kB'), parseReal(text, 'ms'), parseBool(text)],
    samples: ['128MB', ' 1.5e3 s', '0x1F', '-017', 'on'],
  },
  'yaml-scalars': { parse: resolveScalar, samples: ['1_000.5e+3', '0b101', '190:20:30.15', '2030-01-01 10:00:00 +2'] },
  'shell-words': { parse: splitShellWords, samples: [`a 'b c' "d \\" e" f\\ g`] },
  addresses: {
    parse: (text) => [splitHostPort(text, 5432), parseEntry(text)],
    samples: ['[2001:db8::1]:8008', 'a,b:1', '192.0.2.0/24'],
  },
  'request-target': { parse: parseTarget, samples: ['/replica?lag=1MB&tag_a=%C3%A4+b#c', 'http://a:1//b'] },
  'log-format': {
    parse: (text) => parseTemplate(text, new Set(['asctime', 'levelname', 'message'])),
    samples: ['%(asctime)s %(levelname)-8.3s %%: %(message)r'],
  },
  'pgbouncer-ini': {
    parse: parseIniLine,
    samples: ['%include /etc/a.ini', '[databases]', '"a.b" = host=x port=1', 'auth_type = md5'],
  },
  haproxy: {
    parse: parseServers,
    samples: [
      '1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_port\n3 a 1 b 192.0.2.1 2 0 5432\n',
    ],
  },
  'zookeeper-frames': {
    parse: (text) => new Frames().push(bytes(text)),
    samples: [hex('00000002 6162 00000000')],
    refusal: MalformedAnswerError,
  },
  'zookeeper-welcome': {
    parse: (text) => readWelcome(bytes(text)),
    samples: [hex('00000000 00007530 0000000000000001 00000002 6162 00')],
    refusal: MalformedAnswerError,
  },
  'zookeeper-multi': {
    parse: (text) => readMulti(new JuteReader(bytes(text))),
    samples: [hex('00000002 00 00000000 ffffffff 00 ffffff9b ffffff9b ffffffff 01 ffffffff')],
    refusal: MalformedAnswerError,
  },
  'raft-greeting': {
    parse: (text) => parseHello(bytes(text)),
    samples: [
      latin1(printHello({ peer: { kind: 'client' }, secured: true, nonce: bytes('n'), publicKey: bytes('k') })),
    ],
  },
  'raft-frames': {
    parse: (text) => {
      const texts = new TextReader()
      return new FrameReader().push(bytes(text))?.map((body) => parsePacket(texts.push(body) ?? ''))
    },
    samples: [latin1(frame(wholeText(REQUEST))), hex('00000002 01 7b 00000002 02 7d')],
  },
  'raft-log': { parse: (text) => decodeRecords(bytes(text)), samples: [latin1(encodeRecord('{"a":1}')).repeat(2)] },
  'heartbeat-http': {
    parse: (text) => [parseAnswer(text, false), parseAnswer(text, true)],
    samples: [
      'HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}',
      'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;a\r\n{}\r\n0\r\n\r\n',
      'HTTP/1.1 100 \r\n\r\n',
      '\r\nconnection:',
    ],
  },
  readiness: { parse: (text) => readFirstMessage(bytes(text)), samples: ['E\0\0\0\x17SFATAL\0C57P03\0Mno\0\0'] },
  'history-file': {
    parse: (text) => [parseTimelineHistory(text), readPitr(text)],
    samples: ['1\t0/3000158\tno recovery target specified\n\n2\tA/50\tbefore 2030-01-01 10:00:00.5+00\n'],
  },
  'pg-controldata': {
    parse: parseControlData,
    samples: [
      "Database system identifier:   7412345678901234567\nDatabase cluster state:   in production\nLatest checkpoint location:   0/3000060\nLatest checkpoint's TimeLineID:   2\n",
    ],
    generator: controlDataTexts,
  },
  'pg-waldump': {
    parse: (text) => {
      const record = parseWalRecord(text)
      return record ? transactionEndMs(record) : parseEndOfWal(text)
    },
    samples: [
      'rmgr: Transaction len (rec/tot):     34/    34, tx:        735, lsn: 0/02000028, prev 0/01FFF6B8, desc: COMMIT 2030-01-01 10:00:00.123456 UTC',
      'pg_waldump: error: error in WAL record at 0/2000028: invalid record length',
    ],
  },
  'pg-basebackup': { parse: parseBaseBackupLine, samples: ['  1234/56789 kB (2%), 0/1 tablespace'] },
  'pg-restore-list': { parse: parseContents, samples: ['; c\n215; 1259 16386 TABLE public a b postgres\n'] },
  'wal-g-listing': {
    parse: parseWalGLine,
    samples: ['obj  1234 2030-01-01 10:00:00.123 +0000 UTC 000000010000000000000002.lz4'],
  },
  'server-log': {
    parse: (text) => fatalLine(text) ?? fatalLine(text, 'csvlog'),
    samples: [
      '2030-01-01 10:00:00 UTC [7] FATAL:  a postgres://b:c@d password=e\n\tf\n',
      '2030-01-01 10:00:00 UTC,,,7,,6.7,1,,,,0,PANIC,XX000,"a ""b""",,,,,,,,,"","startup"\n',
    ],
  },
  'postmaster-pid': {
    parse: parsePostmasterFile,
    samples: ['123\n/data\n1900000000\n5432\n/tmp\n*\n  5432001  32768\nready   \n'],
  },
  'proc-stat': { parse: parseStat, samples: [`123 (a) b) S ${'1 '.repeat(48)}0\n`] },
}
