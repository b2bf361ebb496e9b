// Exits with 0 if node_modules holds the packages that package-lock.json names.
import { existsSync, readFileSync } from 'node:fs'

const read = (path) => JSON.parse(readFileSync(path, 'utf8')).packages

function isInstalled() {
  if (!existsSync('node_modules/.package-lock.json')) return false
  const installed = read('node_modules/.package-lock.json')
  const locked = read('package-lock.json')
  // Only the optional packages that package.json itself names must be installed. The rest are for other platforms, or are dependencies of those.
  const wanted = Object.keys(locked['']?.optionalDependencies ?? {}).map((name) => `node_modules/${name}`)
  return Object.entries(locked).every(([path, { version, optional }]) => {
    if (path === '' || (optional && !wanted.includes(path))) return true
    return installed[path]?.version === version && existsSync(path)
  })
}

process.exitCode = isInstalled() ? 0 : 1
