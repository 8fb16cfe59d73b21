import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { AwsClient } from 'aws4fetch'
import { makeCertificate } from '../../../src/platform/tls/certificate.ts'
import { HARNESS_ADDRESS, Links } from '../chaos/links.ts'
import { makeImage } from './containers.ts'
import { ControlPlane, exec, keyOf, type Manifest, pathOf, pause, until } from './controlPlane.ts'
import { decoded, Kubelets } from './kubelet.ts'
import { type Load, print } from './load.ts'
import { Services } from './services.ts'
import { Volumes } from './volumes.ts'

export const CHART = 'deploy/kubernetes/ledgermq'
export const S3_KEYS = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret-of-the-store' }
const PROPAGATION_MS = 3_000

interface Authority {
  readonly name: string
  readonly key: string
  readonly cert: string
}

/** A cluster, and what a platform team does with it. */
export class Fixture {
  readonly plane: ControlPlane
  readonly kubelets: Kubelets
  readonly services: Services
  readonly volumes: Volumes
  /** By the names of their issuers. */
  readonly #authorities = new Map<string, Promise<Authority>>()
  #hasStore: boolean = false

  /** `definitions`: files with CustomResourceDefinitions. `programs`: built clones by image tag. */
  static async open(
    directory: string,
    definitions: readonly string[],
    programs: Readonly<Record<string, string>>
  ): Promise<Fixture> {
    await exec('ip', ['link', 'set', 'lo', 'up'])
    const links = new Links()
    await links.open()
    // Without a fixed address, the bridge takes that of a pod's link, which is transient.
    await exec('ip', ['link', 'set', 'hub', 'address', '02:00:00:00:00:02'])
    await exec('mount', ['-t', 'tmpfs', 'tmpfs', '/mnt'])
    const images: Record<string, string> = {}
    for (const [tag, program] of Object.entries(programs)) {
      images[tag] = `/mnt/images/${tag}`
      await makeImage(images[tag], program)
    }
    const plane = new ControlPlane(directory)
    await plane.start()
    await exec('kubectl', ['create', ...definitions.flatMap(file => ['-f', file])])
    const fixture = new Fixture(
      plane,
      new Kubelets(plane, links, images),
      await Services.open(plane)
    )
    await fixture.kubelets.register()
    await fixture.volumes.register()
    return fixture
  }

  private constructor(plane: ControlPlane, kubelets: Kubelets, services: Services) {
    this.plane = plane
    this.kubelets = kubelets
    this.services = services
    this.volumes = new Volumes(plane)
    const seen = new Set<string>()
    // Simulates cert-manager's controller.
    plane.watch('/apis/cert-manager.io/v1/certificates', certificate => {
      const { metadata, spec } = certificate
      if (seen.has(keyOf(certificate)) || spec.isCA) return
      seen.add(keyOf(certificate))
      void this.issue(metadata.namespace, spec.secretName, spec.issuerRef.name)
    })
  }

  /** Makes a namespace that admits only pods of the strictest standard. */
  async namespace(name: string): Promise<void> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
    await this.plane.call('POST', '/api/v1/namespaces', { metadata: { name, labels } })
    await until('its account', () =>
      this.plane.call('GET', `/api/v1/namespaces/${name}/serviceaccounts/default`)
    )
  }

  /** Runs helm for the release `ledgermq`, or the one of `namespace/release`. */
  async helm(command: string, position: string, ...args: string[]): Promise<string> {
    const [namespace = '', release = 'ledgermq'] = position.split('/')
    const line = [command, release, '--namespace', namespace, '--timeout', '15m', ...args]
    return (await exec('helm', line)).stdout
  }

  async putSecret(namespace: string, name: string, stringData: Manifest): Promise<void> {
    const secret = { metadata: { namespace, name }, stringData }
    if (this.kubelets.secrets.has(keyOf(secret)))
      await this.plane.call('PATCH', pathOf('secrets', secret), secret)
    else await this.plane.call('POST', `/api/v1/namespaces/${namespace}/secrets`, secret)
  }

  secret(namespace: string, name: string): Record<string, string> {
    return decoded(this.kubelets.secrets.get(`${namespace}/${name}`)!)
  }

  /** Makes or renews the Secret of a certificate. Resolves to the certificate. */
  async issue(namespace: string, name: string, issuerName: string): Promise<string> {
    const issuer = await this.#authority(issuerName)
    const { key, cert } = await makeCertificate({ name, days: 90, issuer })
    await this.putSecret(namespace, name, {
      'tls.key': key,
      'tls.crt': cert,
      'ca.crt': issuer.cert
    })
    return cert
  }

  /** Returns the path of an issuer's certificate. */
  async trust(issuerName: string): Promise<string> {
    const path = join(this.plane.directory, `${issuerName}.crt`)
    writeFileSync(path, (await this.#authority(issuerName)).cert)
    return path
  }

  #authority(name: string): Promise<Authority> {
    const known =
      this.#authorities.get(name) ??
      makeCertificate({ name, isAuthority: true }).then(made => ({ name, ...made }))
    this.#authorities.set(name, known)
    return known
  }

  /** Starts SeaweedFS as s3.example.com, with the bucket `backups`. */
  async startStore(): Promise<void> {
    if (this.#hasStore) return
    this.#hasStore = true
    const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = S3_KEYS
    const actions = ['Admin', 'Read', 'Write', 'List']
    const identities = [{ name: 'test', credentials: [{ accessKey, secretKey }], actions }]
    writeFileSync('/mnt/s3.json', JSON.stringify({ identities }))
    await exec('mkdir', ['/mnt/s3'])
    const sizes = ['-master.volumeSizeLimitMB=64', '-volume.max=50']
    const positions = ['-dir=/mnt/s3', `-ip=${HARNESS_ADDRESS}`, '-s3.config=/mnt/s3.json']
    this.plane.daemon('weed', 'server', '-s3', ...positions, ...sizes)
    const client = new AwsClient({
      accessKeyId: accessKey,
      secretAccessKey: secretKey,
      service: 's3'
    })
    const bucket = `http://${HARNESS_ADDRESS}:8333/backups`
    await until('the bucket', async () => (await client.fetch(bucket, { method: 'PUT' })).ok)
  }

  /** Runs the CronJob now, and waits for its success. */
  async backUp(namespace: string, name: string): Promise<void> {
    await exec('kubectl', [
      '-n',
      namespace,
      'create',
      'job',
      name,
      '--from=cronjob/ledgermq-backup'
    ])
    const { status } = await until('the backup', async () => {
      const job = await this.plane.call(
        'GET',
        `/apis/batch/v1/namespaces/${namespace}/jobs/${name}`
      )
      return job['status'].succeeded || job['status'].failed ? job : null
    })
    assert.equal(status.succeeded, 1, 'the backup succeeds at once')
  }

  /** Waits until all Deployments of a namespace have their new pods, and no others. */
  async rolledOut(namespace: string): Promise<void> {
    await until('the Deployments', async () => {
      const path = `/apis/apps/v1/namespaces/${namespace}/deployments`
      const { items } = await this.plane.call('GET', path)
      return items.every(({ spec, status }: Manifest) =>
        [status.replicas, status.updatedReplicas, status.readyReplicas].every(
          count => count === spec.replicas
        )
      )
    })
    // kube-proxy follows.
    await pause(PROPAGATION_MS)
  }

  /** Returns what the pods of this name have written, whose names may go on. */
  async output(namespace: string, prefix: string): Promise<string> {
    const logs = join(this.plane.directory, 'logs')
    const { stdout } = await exec('find', [logs, '-name', `${namespace}.${prefix}*`])
    const files = stdout.split('\n').filter(Boolean)
    return files.map(file => readFileSync(file, 'utf8')).join('')
  }

  /** Runs a step, and prints how long it and the longest send took. */
  async step(what: string, load: Load | null, run: () => Promise<unknown>): Promise<void> {
    const beganMs = performance.now()
    await run()
    const seconds = Math.round((performance.now() - beganMs) / 1000)
    if (load !== null) await pause(PROPAGATION_MS)
    print(`${what}: ${seconds} s${load === null ? '' : `, ${load.take()}`}`)
  }

  /** Ends a load. Rejects if a send has failed or a message is missing. */
  async verify(load: Load): Promise<void> {
    const lost = await load.end()
    const { acknowledged, failed } = load
    print(`${acknowledged.length} acknowledged, ${lost} lost, ${failed} sends failed`)
    assert.equal(lost + failed, 0)
  }
}
