import { resolve } from 'node:path'
import { seaweedFs } from '../../../scripts/provision/conda.ts'
import { rclone } from '../../../scripts/provision/containers.ts'
import type { Image } from '../pods/container.ts'
import type { KubernetesLab } from '../pods/kubernetes-lab.ts'
import { sleep, until } from '../wait.ts'

export const S3_ENDPOINT = 'http://s3.default:8333'
export const S3_KEYS = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'storage-secret' }

/** Returns a function that adds the programs of the logical backup to the image of a member. */
export function logicalBackupLayer(): (image: Image) => Image {
  const setUp = `
    ln -s ${rclone()} /usr/local/bin/
    cp /scripts/logical-backup /usr/lib/matriarch-image/
  `
  const folders = { '/scripts': resolve('packaging/image') }
  return (image) => ({ ...image, folders: { ...image.folders, ...folders }, setUp: image.setUp + setUp })
}

function remote(path: string): string {
  const keys = `access_key_id=${S3_KEYS.AWS_ACCESS_KEY_ID},secret_access_key=${S3_KEYS.AWS_SECRET_ACCESS_KEY}`
  return `:s3,provider=Other,endpoint='${S3_ENDPOINT}',${keys}:${path}`
}

/** @param path begins with the bucket */
export function storedObject(lab: KubernetesLab, path: string): Promise<string | null> {
  return lab.container('s3').run([rclone(), 'cat', remote(path)], 60_000)
}

/** Name, size, time and checksum of each object below a path. */
export function storedObjects(lab: KubernetesLab, path: string): Promise<string | null> {
  return lab.container('s3').run([rclone(), 'lsf', '-R', '--files-only', '--format=psth', remote(path)], 120_000)
}

export async function createBucket(lab: KubernetesLab, bucket: string): Promise<void> {
  const mkdir = [rclone(), 'mkdir', remote(bucket)]
  await until('the bucket exists', 300_000, async () => {
    await sleep(500)
    return (await lab.container('s3').run(mkdir, 60_000)) !== null
  })
}

/** SeaweedFS as the pod and Service `s3`, without buckets. @param tlsSecret has `cert` and `key` for the port 8443 */
export async function startObjectStorage(lab: KubernetesLab, tlsSecret?: string): Promise<void> {
  const options = [
    '-dir=/tmp',
    '-ip=127.0.0.1',
    '-ip.bind=0.0.0.0',
    '-master.telemetry=false',
    '-master.volumeSizeLimitMB=100',
    '-volume.max=30',
    '-s3',
    ...(tlsSecret ? ['-s3.port.https=8443', '-s3.cert.file=/tls/cert', '-s3.key.file=/tls/key'] : []),
  ]
  const container = {
    name: 's3',
    image: 's3',
    command: [process.env['WEED'] ?? seaweedFs(), 'server', ...options],
    env: Object.entries(S3_KEYS).map(([name, value]) => ({ name, value })),
    volumeMounts: tlsSecret ? [{ name: 'tls', mountPath: '/tls' }] : [],
    readinessProbe: { tcpSocket: { port: 8333 }, periodSeconds: 1 },
  }
  const metadata = { name: 's3', labels: { app: 's3' } }
  const service = { selector: metadata.labels, ports: [{ port: 8333 }] }
  // SeaweedFS would read the Service's S3_PORT as its option -s3.port.
  const volumes = tlsSecret ? [{ name: 'tls', secret: { secretName: tlsSecret } }] : []
  const spec = { containers: [container], volumes, enableServiceLinks: false }
  await lab.apply(JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata, spec }))
  await lab.apply(JSON.stringify({ apiVersion: 'v1', kind: 'Service', metadata, spec: service }))
}
