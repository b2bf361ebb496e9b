// The agent reads PostgreSQL's log to learn why the server has ended, and `lc_messages` may translate that log.

/**
 * How `lc_messages` translates a log line, as patterns from the catalogues of PostgreSQL 15 to 19: FATAL, PANIC, and a part each of "the database
 * system is …" and "could not connect to the primary server". The last two messages end a session or the WAL receiver during a start, not the
 * server.
 */
const WORDS: Readonly<Record<string, readonly [fatal: string, panic: string, notReady: string, noPrimary: string]>> = {
  de: ['FATAL', 'PANIK', '^das Datenbanksystem ', 'Primärserver verbinden'],
  es: ['FATAL', 'PANIC', '^el sistema de bases? de datos ', 'conectar al servidor primario'],
  fr: ['FATAL', 'PANIC', '^le système de bases? de données ', 'connecter au serveur principal'],
  id: ['FATAL', 'PANIK', '^sistem database ', 'terkoneksi dengan server utama'],
  it: [
    'FATALE',
    'PANICO',
    '^il (?:sistema (?:di )?)?database (?:si sta|è in|non accetta|non sta)',
    'al server primario',
  ],
  ja: ['FATAL', 'PANIC', '^データベースシステムは', 'プライマリ・?サーバー?(?:への|に)接続'],
  ka: ['ფატალური', 'პანიკა', 'მონაცემთა ბაზის სისტემ', 'ძირითად სერვერ'],
  ko: ['치명적오류', '손상', '데이터베이스 시스템[이은] ', '주 서버에 연결'],
  pl: ['KATASTROFALNY', 'PANIKA', '^system bazy danych ', 'połączyć się do serwera podstawowego'],
  pt_BR: ['FATAL', 'PÂNICO', '^o sistema de banco de dados ', 'conectar ao servidor principal'],
  ru: ['ВАЖНО', 'ПАНИКА', '^система (?:баз данных|БД) ', 'подключиться к главному серверу'],
  sv: ['FATALT', 'PANIK', '^databassystemet ', 'ansluta till (?:den )?primär'],
  tr: ['ÖLÜMCÜL \\(FATAL\\)', 'KRİTİK', '^veritabanı başlatılıyor', 'sunucuya bağlanılamadı'],
  uk: ['ФАТАЛЬНО', 'ПАНІКА', '^система бази даних ', 'підключитися до основного сервер'],
  zh_CN: ['致命错误', '灾难性错误', '^数据库系统', '无法连接到主'],
  zh_TW: ['致命錯誤', '嚴重錯誤', '^資料庫系統', '無法連線[至到]主'],
}

const patternOfTwoColumns = (from: number): string =>
  [...new Set(Object.values(WORDS).flatMap((words) => words.slice(from, from + 2)))].join('|')

/** The source of a pattern for FATAL and PANIC in every language. */
export const SEVERITY = `FATAL|PANIC|${patternOfTwoColumns(0)}`
/** Matches the translations of the two FATAL messages that do not end the server. */
export const HARMLESS_TRANSLATED = new RegExp(patternOfTwoColumns(2))
