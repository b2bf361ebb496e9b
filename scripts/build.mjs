// Builds each program from src/ as one CommonJS file, and writes the licences of the bundled packages beside them.
// Given names of files (dist/matriarch.cjs), it builds only those and dist/x509.cjs, without licences and types. That is enough to run them here.
//
// The format is CommonJS, because on Node 22 and 24 an ES module that imports node:http loads all of undici: 6 to 9 MB in each agent.
import { spawnSync } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { stripVTControlCharacters } from 'node:util'
import { rolldown } from 'rolldown'
import { thirdPartyNotices } from './notices.mjs'
import { buildPage, PAGES } from './page.mjs'

const root = fileURLToPath(new URL('..', import.meta.url))

/** V8 keeps a bundle's whole source in memory. So this large module is a file beside the programs, which load it only to issue a certificate. */
const X509 = { entry: 'src/system/x509.ts', file: 'dist/x509.cjs' }

/** The programs for users (dist/), and the tools for a checkout (.build/tools/). */
const PROGRAMS = [
  { entry: 'src/agent/main.ts', file: 'dist/matriarch.cjs' },
  { entry: 'src/ctl/main.ts', file: 'dist/matriarchctl.cjs' },
  { entry: 'src/router/main.ts', file: 'dist/router.cjs' },
  { entry: 'src/operator/main.ts', file: 'dist/operator.cjs' },
  { entry: 'src/kubectl/main.ts', file: 'dist/kubectl-plugin.cjs' },
  X509,
  { entry: 'src/image/backups/fetch-main.ts', file: 'dist/image/fetch-backup.cjs' },
  { entry: 'src/image/main.ts', file: 'dist/image/configure.cjs' },
  { entry: 'src/image/label-pod-main.ts', file: 'dist/image/label-pod.cjs' },
  { entry: 'src/image/pooler/main.ts', file: 'dist/image/pooler.cjs' },
  { entry: 'src/client/client.ts', file: 'dist/client.mjs', format: 'es', banner: '' },
  { entry: 'src/client/client.ts', file: 'dist/client.cjs', banner: '' },
  { entry: 'test/harness/demo/main.ts', file: '.build/tools/demo.cjs' },
  { entry: 'test/harness/pods/main.ts', file: '.build/tools/kubernetes.cjs' },
  { entry: 'bench/main.ts', file: '.build/tools/bench.cjs' },
  { entry: 'bench/switchovers/main.ts', file: '.build/tools/switchovers.cjs' },
  { entry: 'bench/upgrades/main.ts', file: '.build/tools/upgrades.cjs' },
  { entry: 'bench/sites/main.ts', file: '.build/tools/site-swaps.cjs' },
  { entry: 'bench/warm/main.ts', file: '.build/tools/warm-standbys.cjs' },
  { entry: 'bench/operator/main.ts', file: '.build/tools/operator-campaign.cjs' },
  { entry: 'bench/distance.ts', file: '.build/tools/distance.cjs' },
  { entry: 'bench/commit-price.ts', file: '.build/tools/commit-price.cjs' },
  { entry: 'bench/harm/main.ts', file: '.build/tools/harm.cjs' },
  { entry: 'bench/gray/main.ts', file: '.build/tools/gray-failures.cjs' },
  { entry: 'test/chaos/main.ts', file: '.build/tools/chaos.cjs' },
  { entry: 'test/security/main.ts', file: '.build/tools/siege.cjs' },
  { entry: 'packaging/manual/main.ts', file: '.build/tools/manual.cjs' },
  { entry: 'test/simulation/main.ts', file: '.build/tools/sim.mjs', format: 'es' },
  { entry: 'test/simulation/upgrade/main.ts', file: '.build/tools/sim-upgrade.mjs', format: 'es' },
  { entry: 'test/simulation/raft/main.ts', file: '.build/tools/sim-raft.mjs', format: 'es' },
]

/**
 * pg probes for its optional parts when it is loaded, not when it needs them. Its check of `Response` makes Node 20 load undici (3 MB)
 * unless `navigator` exists.
 */
const BANNER = "globalThis.navigator ??= { userAgent: 'Node.js' };"

/** These are never bundled: native code, and parts of pg that we do not use. */
const EXTERNAL = ['koffi', 'pg-native', 'pg-cloudflare', 'cloudflare:sockets']

const x509Apart = {
  name: 'x509-apart',
  resolveId: {
    filter: { id: /\/x509\.ts$/ },
    handler(_, importer, { kind }) {
      if (importer === undefined) return null
      if (kind === 'import-statement') throw new Error(`${importer} must load ${X509.entry} with import()`)
      return { id: './x509.cjs', external: true }
    },
  },
}

async function buildProgram({ entry, file, format = 'cjs', banner = BANNER }) {
  const bundle = await rolldown({
    input: join(root, entry),
    platform: 'node',
    external: EXTERNAL,
    plugins: dirname(file) === 'dist' ? [x509Apart] : [],
    cwd: root,
    onLog(level, log, handle) {
      if (level === 'warn') throw new Error(`${entry}: ${log.message}`)
      handle(level, log)
    },
  })
  // The output is kept to ASCII. V8 keeps the source in memory, and needs two bytes for every character if a single one is beyond Latin-1.
  const lean = {
    comments: { legal: true, annotation: false, jsdoc: false },
    minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
  }
  const { output } = await bundle.generate({ format, banner, codeSplitting: false, ...(format === 'cjs' && lean) })
  await bundle.close()
  const [chunk, ...more] = output
  if (more.length > 0)
    throw new Error(`${entry}: expected one file, got ${output.map((part) => part.fileName).join(', ')}`)
  writeAtomically(join(root, file), chunk.code)
  return { file, bytes: chunk.code.length, modules: chunk.moduleIds }
}

/** The shared checkout may be in use while it is built, so no reader may see a half-written file. */
function writeAtomically(path, text) {
  mkdirSync(join(path, '..'), { recursive: true })
  const directory = mkdtempSync(join(path, '..', '.new-'))
  try {
    const fresh = join(directory, 'file')
    writeFileSync(fresh, text)
    chmodSync(fresh, 0o644)
    renameSync(fresh, path)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

const asked = process.argv.slice(2)
const programs = asked.length === 0 ? PROGRAMS : PROGRAMS.filter(({ file }) => [...asked, X509.file].includes(file))
const missing = programs.filter((program) => !existsSync(join(root, program.entry)))
if (missing.length > 0) {
  process.stderr.write(`build: no such source file: ${missing.map((program) => program.entry).join(', ')}\n`)
  process.exitCode = 1
}
const modules = new Set()
for (const source of PAGES.filter(({ file }) => asked.length === 0 || asked.includes(file))) {
  try {
    const page = await buildPage(root, source)
    writeAtomically(join(root, source.file), page.bytes)
    for (const id of page.modules) modules.add(id)
    process.stdout.write(`${source.file}  ${Math.ceil(page.bytes.length / 1024)} kB\n`)
  } catch (error) {
    process.stderr.write(`build: ${source.file}: ${stripVTControlCharacters(error.message)}\n`)
    process.exitCode = 1
  }
}
for (const program of programs.filter((candidate) => !missing.includes(candidate))) {
  try {
    const built = await buildProgram(program)
    if (program.file.startsWith('dist/')) for (const id of built.modules) modules.add(id)
    process.stdout.write(`${built.file}  ${Math.ceil(built.bytes / 1024)} kB\n`)
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    process.stderr.write(`build: ${program.file}: ${stripVTControlCharacters(reason)}\n`)
    process.exitCode = 1
  }
}
if (asked.length === 0) {
  writeAtomically(join(root, 'dist/THIRD-PARTY-NOTICES'), thirdPartyNotices(modules))
  writeTypes()
}

/** Writes the type declarations of the client library. */
function writeTypes() {
  const types = spawnSync(
    process.execPath,
    [
      join(root, 'node_modules/typescript/bin/tsc'),
      // tsconfig.json is ignored, because compiling the whole project would take as long as building all the programs.
      '--ignoreConfig',
      join(root, 'src/client/client.ts'),
      ...'--strict --exactOptionalPropertyTypes --target es2023 --module nodenext --types node --rootDir .'.split(' '),
      '--declaration',
      // The suite `static` checks the types.
      '--noCheck',
      '--emitDeclarationOnly',
      '--outDir',
      join(root, '.build/types'),
    ],
    { cwd: root, encoding: 'utf8' },
  )
  const declared = ['client', 'rest-types'].map((name) => join(root, `.build/types/src/client/${name}.d.ts`))
  if (declared.every((path) => existsSync(path)))
    for (const file of ['dist/client.d.mts', 'dist/client.d.cts'])
      writeAtomically(join(root, file), declared.map(declarations).join('\n'))
  else {
    process.stderr.write(`build: no types of the client library: ${types.stdout}${types.stderr}\n`)
    process.exitCode = 1
  }
}

/** Reads the generated declarations of the client or of its REST types. The two are joined into one file, so the imports and re-exports between them are removed. */
function declarations(path) {
  return readFileSync(path, 'utf8')
    .replace(/^\/\/# sourceMappingURL.*$/m, '')
    .replace(/^(?:import|export) type [^]*? from '\.\/rest-types[^\n]*\n/gm, '')
}
