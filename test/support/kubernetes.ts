/** Re-exported for the tests of modules that may not import the harness. */
export { apiServerBinary, Kubernetes, NAMESPACE } from '../harness/kubernetes.ts'
