/** For the tests of rooms that may not see the lab. */
export { apiServerBinary, Kubernetes, NAMESPACE } from '../harness/kubernetes.ts'
