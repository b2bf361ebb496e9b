import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { connect, createServer, type Server } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { userData } from '../../aws/template.ts'
import { Authority } from '../../support/certificates.ts'
import { BUCKET, S3_KEYS, S3Server } from '../../support/s3.ts'
import type { DebianHost, Hosts } from '../hosts.ts'

const { MATRIARCH_DEB: deb = '' } = process.env
const REGION = 'test-region-1'
/** Each host resolves this name to its own loopback address, and has no route out of the hosts' network. */
const S3_DOMAIN = `s3.${REGION}.amazonaws.com`
const S3_HOST = `${BUCKET}.${S3_DOMAIN}`
export const PASSWORD = 'GeneratedBySecretsManager0123456'

export const addressOf = (member: number): string => `192.0.2.1${member}`

/** These hosts reach no mirror. They have every package that the user data may ask for, and a mock in place of awscli. */
const APT_GET = `#!/bin/sh
[ "$1" = update ] || { [ "$1 $2 $3" = 'install -qy awscli' ] && shift 3 && dpkg --status "$@" > /dev/null; }
`
const STACK_ID = 'arn:aws:cloudformation:test-region-1:000000000000:stack/stack/second'

/** A mock AWS account. It gives local hosts what the resources of the CloudFormation template give an EC2 instance. See aws-mock.sh. */
export class Account {
  /** This host sees the cluster as a client does, and has the `aws` command. */
  readonly client: DebianHost
  readonly #unused: DebianHost[]
  readonly #instances = new Map<number, DebianHost>()
  readonly #authority = new Authority()
  #s3: S3Server | undefined
  #relay: Server | undefined
  readonly #volumes: { readonly member: number; readonly image: string }[] = []

  constructor(hosts: Hosts) {
    this.client = hosts.get('client')
    this.#unused = hosts.all.filter((host) => host !== this.client)
  }

  async open(): Promise<void> {
    const certificate = this.#authority.signed('s3', { extensions: `subjectAltName=DNS:${S3_HOST}` })
    const s3 = await S3Server.start(join(this.#authority.dir, 's3'), certificate, S3_DOMAIN)
    this.#s3 = s3
    await this.client.do(`mkdir -p /srv/aws/{secrets,volumes,s3/packages}; cd /srv/aws/secrets
      echo ${PASSWORD} > password; echo ${S3_KEYS.id} ${S3_KEYS.secret} > keys`)
    await this.client.do('cat > /srv/aws/s3/packages/matriarch.deb', readFileSync(deb))
    // The S3 server is relayed through a Unix socket file, which the hosts can reach from their own network namespaces.
    this.#relay = createServer((socket) => pipeline(socket, connect(s3.httpsPort, '127.0.0.1'), socket, () => {}))
    this.#relay.listen(this.client.pathFromOutside('/srv/aws/s3.sock'))
    await this.#mockAws(this.client)
  }

  async close(): Promise<void> {
    this.#relay?.close()
    await this.#s3?.end()
    this.#authority.remove()
  }

  /** Creates a volume for the member. Its earlier volumes lose the tag by which an instance finds its volume. */
  async newVolume(member: number): Promise<void> {
    const image = `/srv/aws/volumes/vol-0${this.#volumes.length}`
    this.#volumes.push({ member, image })
    const filters = `Name=tag:matriarch-stack,Values=stack Name=availability-zone,Values=zone${member}`
    await this.client.do(`grep -lsxF '${filters}' /srv/aws/volumes/*.filters | xargs -r rm
      truncate -s 4G ${image} && echo '${filters}' > ${image}.filters`)
  }

  /**
   * Adds a leftover volume of an earlier stack with the same name. Only the member's own volume gets the tag with this stack's ID, as in the
   * template.
   */
  async addLeftover(member: number): Promise<void> {
    await this.client.do(`cd /srv/aws/volumes; own=${this.volume(member)}.filters
      cp $own vol-00${member}.filters
      echo "$(< $own) Name=tag:matriarch-stack-id,Values=${STACK_ID}" >> $own`)
  }

  /** @returns the image's path on every host */
  volume(member: number): string {
    const volume = this.#volumes.findLast((one) => one.member === member)
    if (!volume) throw new Error(`db${member} has no volume`)
    return volume.image
  }

  instance(member: number): DebianHost {
    const host = this.#instances.get(member)
    if (!host) throw new Error(`db${member} has no instance`)
    return host
  }

  get instances(): readonly DebianHost[] {
    return [...this.#instances.values()]
  }

  /** A fresh host takes the member's network interface, and runs the user data. */
  async launch(member: number, changes: Readonly<Record<string, string>> = {}): Promise<DebianHost> {
    const host = this.#unused.shift()
    if (!host) throw new Error('no fresh host is left')
    this.#instances.set(member, host)
    await this.#mockAws(host)
    await host.do('cat > /usr/local/bin/apt-get && chmod +x /usr/local/bin/apt-get', APT_GET)
    await host.do('cat > /etc/ssl/certs/s3.pem && openssl rehash /etc/ssl/certs', this.#authority.own.cert)
    await host.do(`set -e
      ip address flush dev eth0
      ip link set eth0 address 02:00:00:00:00:0${member}
      ip address add ${addressOf(member)}/24 dev eth0
      mkdir -p /var/lib/cloud/data; echo i-${host.name} > /var/lib/cloud/data/instance-id
      # mount takes a free loop device for an image, and the kernel releases it with the host.
      mknod /dev/loop-control c 10 237; for n in {0..63}; do mknod /dev/loop$n b 7 $n; done
      echo 127.0.0.1 ${S3_HOST} >> /etc/hosts
      systemd-run --unit s3 --socket-property ListenStream=127.0.0.1:443 /lib/systemd/systemd-socket-proxyd /srv/aws/s3.sock`)
    const values: Readonly<Record<string, string>> = { ...variablesOf(member), ...changes }
    await host.do(
      'cat > user-data && chmod +x user-data && ./user-data',
      userData((name) => values[name]),
    )
    return host
  }

  /** EC2 shuts the system down, and then detaches the volume and the interface. */
  async terminate(member: number): Promise<void> {
    const host = this.instance(member)
    await host.do(`set -e
      systemctl stop matriarch-aws
      if mountpoint -q /data; then
        systemctl stop matriarch
        umount /etc/matriarch /var/lib/matriarch
        # The volume can still be busy for a moment after the stop. A real shutdown ends all processes before it unmounts.
        for _ in {1..25}; do umount /data 2>/dev/null && break; sleep 0.2; done
        if mountpoint -q /data; then echo '/data is still busy'; ps -ef; exit 1; fi
      fi
      ip link set eth0 down
      # The hosts' disks are in memory.
      rm -rf /usr/lib/matriarch /var/lib/matriarch-aws
      grep -lsx i-${host.name} /srv/aws/volumes/*.attached | xargs -r rm`)
    this.#instances.delete(member)
  }

  async #mockAws(host: DebianHost): Promise<void> {
    const mock = readFileSync('test/installation/long/aws-mock.sh')
    await host.do('cat > /usr/local/bin/aws && chmod +x /usr/local/bin/aws', mock)
  }
}

function variablesOf(member: number): Record<string, string> {
  return {
    'AWS::Region': REGION,
    'AWS::StackName': 'stack',
    'AWS::StackId': STACK_ID,
    ClusterName: 'orders',
    Name: `db${member}`,
    Zone: `zone${member}`,
    ...Object.fromEntries([1, 2, 3].map((n) => [`Interface${n}.PrimaryPrivateIpAddress`, addressOf(n)])),
    ClientNetwork: '192.0.2.128/25',
    Backups: BUCKET,
    PostgresVersion: '',
    Package: 'packages/matriarch.deb',
    PackageSha256: createHash('sha256').update(readFileSync(deb)).digest('hex'),
    SuperuserPassword: 'password',
    MemberFiles: 'files',
    BackupKeys: 'keys',
  }
}
