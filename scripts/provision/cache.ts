export { CACHE, cached } from '../cache.mjs'
