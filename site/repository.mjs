import { spawnSync } from 'node:child_process'

/** @returns the web address below which the repository shows this commit's files, or `null` if it has no known address */
export function sourceAddress(checkout, { GITHUB_SERVER_URL: server, GITHUB_REPOSITORY: name, GITHUB_SHA: commit }) {
  const git = (...args) => spawnSync('git', ['-C', checkout, ...args], { encoding: 'utf8' }).stdout?.trim() ?? ''
  const repository = server && name ? `${server}/${name}` : webAddress(git('remote', 'get-url', 'origin'))
  return repository && `${repository}/blob/${commit || git('rev-parse', '--verify', '--quiet', 'HEAD') || 'HEAD'}`
}

/** A remote may hold a user name or a token, which must not reach the site. A local path has no web address. */
function webAddress(remote) {
  const address = remote.replace(/^[\w.-]+@([\w.-]+):/, 'ssh://$1/')
  if (!URL.canParse(address)) return null
  const { protocol, origin, hostname, pathname } = new URL(address)
  const path = pathname.replace(/(\.git)?\/?$/, '')
  if (protocol === 'ssh:') return `https://${hostname}${path}`
  return protocol === 'https:' || protocol === 'http:' ? `${origin}${path}` : null
}
