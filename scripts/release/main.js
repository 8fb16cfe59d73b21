// Builds all files of a release from the current commit into dist/: npm run release [-- --no-image]
// Needs git, GNU tar, helm and, for the image, buildah. Publishes nothing.
// NODE_IMAGE replaces the base image of the Dockerfile. OCI_REPOSITORY is where the
// chart expects the image.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

const PLATFORMS = 'linux/amd64,linux/arm64'
const PACKAGES = ['.', './build/client', './build/nestjs', './build/fastify']

const root = fileURLToPath(new URL('../..', import.meta.url))
const dist = join(root, 'dist')
const { env } = process
const { values } = parseArgs({ options: { 'no-image': { type: 'boolean' } } })

/** Runs a program and returns its output. Its errors go to the terminal. */
function run(cwd, program, ...argv) {
  const stdio = ['ignore', 'pipe', 'inherit']
  return execFileSync(program, argv, { cwd, stdio, encoding: 'utf8', maxBuffer: 2 ** 26 }).trim()
}

const sha256 = file => createHash('sha256').update(readFileSync(file)).digest('hex')
const writeJson = (file, value) => writeFileSync(file, `${JSON.stringify(value, null, 2)}\n`)

/** Throws unless the commit can be released as this version. */
function check(version) {
  if (run(root, 'git', 'status', '--porcelain') !== '')
    throw new Error('the working tree has changes: commit them first')
  if (env.GITHUB_REF_TYPE === 'tag' && env.GITHUB_REF_NAME !== `v${version}`)
    throw new Error(`the tag is ${env.GITHUB_REF_NAME}, but package.json has version ${version}`)
  if (!readFileSync(join(root, 'CHANGELOG.md'), 'utf8').includes(`\n## ${version}`))
    throw new Error(`CHANGELOG.md has no section for ${version}`)
  for (const program of values['no-image'] ? ['helm'] : ['helm', 'buildah'])
    run(root, 'sh', '-c', `command -v ${program} || { echo "${program} is needed." >&2; exit 1; }`)
}

/** Builds the archive in a fresh checkout, so that no ignored file can get into it. */
function buildArchive(folder, commit) {
  run(root, 'git', 'clone', '--quiet', '--shared', '--no-checkout', '.', folder)
  run(folder, 'git', 'checkout', '--quiet', '--detach', commit)
  return run(folder, 'scripts/release/archive.sh')
}

/** Builds both platforms from the archive, as one OCI archive. Needs no emulator. */
function buildImage(work, archive, version, commit) {
  const context = join(work, 'image')
  mkdirSync(context)
  run(context, 'tar', '-xzf', archive, '--strip-components=1')
  const list = `localhost/ledgermq-release:${process.pid}`
  const options = [
    `--platform=${PLATFORMS}`,
    `--build-arg=BUILDER=linux/${process.arch === 'x64' ? 'amd64' : process.arch}`,
    `--manifest=${list}`,
    `--timestamp=${env.SOURCE_DATE_EPOCH}`,
    `--label=org.opencontainers.image.version=${version}`,
    `--label=org.opencontainers.image.revision=${commit}`,
    ...(env.NODE_IMAGE ? [`--build-arg=NODE=${env.NODE_IMAGE}`] : [])
  ]
  run(context, 'buildah', 'build', ...options, '.')
  const target = `oci-archive:${dist}/ledgermq-image-${version}.tar:ledgermq:${version}`
  run(context, 'buildah', 'manifest', 'push', '--all', '--rm', list, target)
}

/** Packages the chart. Its default image is the published one, if the release publishes one. */
function buildChart(work, source, version) {
  const chart = join(source, 'deploy/kubernetes/ledgermq')
  if (env.OCI_REPOSITORY) {
    const file = join(chart, 'values.yaml')
    const image = `repository: ${env.OCI_REPOSITORY}/ledgermq`
    writeFileSync(file, readFileSync(file, 'utf8').replace(/repository: ledgermq$/m, image))
  }
  run(source, 'helm', 'package', chart, `--destination=${work}`)
  // Helm gives the chart the name of the server's npm package.
  cpSync(join(work, `ledgermq-${version}.tgz`), join(dist, `ledgermq-chart-${version}.tgz`))
}

/** Returns the CycloneDX document of what the archive bundles. */
function sbom(folder, archive) {
  const argv = ['sbom', '--sbom-format=cyclonedx', '--package-lock-only', '--omit=dev']
  const document = JSON.parse(run(folder, 'npm', ...argv, '--sbom-type=application'))
  const files = run(folder, 'tar', '-tzf', archive)
  const isBundled = ({ name }) => files.includes(`/node_modules/${name}/package.json`)
  document.components = document.components.filter(isBundled)
  // npm names the root after its folder.
  document.metadata.component.name = 'ledgermq'
  const refs = new Set([document.metadata.component, ...document.components].map(c => c['bom-ref']))
  document.dependencies = document.dependencies
    .filter(({ ref }) => refs.has(ref))
    .map(({ ref, dependsOn }) => ({ ref, dependsOn: dependsOn.filter(other => refs.has(other)) }))
  return document
}

/** Returns an unsigned in-toto statement with SLSA provenance v1. The workflow signs its own. */
function provenance(subject, commit) {
  const repository = env.GITHUB_REPOSITORY && `${env.GITHUB_SERVER_URL}/${env.GITHUB_REPOSITORY}`
  const source = { name: 'source', digest: { gitCommit: commit } }
  return {
    _type: 'https://in-toto.io/Statement/v1',
    subject,
    predicateType: 'https://slsa.dev/provenance/v1',
    predicate: {
      buildDefinition: {
        buildType: 'urn:ledgermq:release:1',
        externalParameters: { command: ['npm', 'run', 'release', '--', ...process.argv.slice(2)] },
        internalParameters: { node: process.version, npm: run(root, 'npm', '--version') },
        resolvedDependencies: [repository ? { ...source, uri: `git+${repository}` } : source]
      },
      runDetails: {
        builder: {
          id: repository
            ? `${env.GITHUB_SERVER_URL}/${env.GITHUB_WORKFLOW_REF}`
            : 'urn:ledgermq:builder:local'
        }
      }
    }
  }
}

function release(work) {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  check(version)
  const commit = run(root, 'git', 'rev-parse', 'HEAD')
  env.SOURCE_DATE_EPOCH = run(root, 'git', 'log', '-1', '--format=%ct')
  rmSync(dist, { recursive: true, force: true })
  mkdirSync(dist)

  const source = join(work, 'first')
  const archive = buildArchive(source, commit)
  if (sha256(archive) !== sha256(buildArchive(join(work, 'second'), commit)))
    throw new Error('two builds of the archive differ')
  cpSync(archive, join(dist, `ledgermq-${version}.tar.gz`))
  run(
    source,
    'npm',
    'pack',
    '--ignore-scripts',
    '--loglevel=error',
    `--pack-destination=${dist}`,
    ...PACKAGES
  )
  buildChart(work, source, version)
  if (!values['no-image']) buildImage(work, archive, version, commit)
  writeJson(join(dist, `ledgermq-${version}.cdx.json`), sbom(source, archive))

  const digests = () =>
    readdirSync(dist)
      .sort()
      .map(name => ({ name, digest: { sha256: sha256(join(dist, name)) } }))
  writeJson(join(dist, `ledgermq-${version}.intoto.json`), provenance(digests(), commit))
  const lines = digests().map(({ name, digest }) => `${digest.sha256}  ${name}\n`)
  writeFileSync(join(dist, 'SHA256SUMS'), lines.join(''))
  console.log(`LedgerMQ ${version} (${commit.slice(0, 8)}) is in dist/:\n${lines.join('')}`)
}

const work = mkdtempSync(join(tmpdir(), 'ledgermq-release-'))
try {
  release(work)
} catch (error) {
  console.error(`The release failed: ${error.message}`)
  process.exitCode = 1
} finally {
  rmSync(work, { recursive: true, force: true })
}
