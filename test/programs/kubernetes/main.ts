/**
 * Installs the chart's examples on a real control plane, with processes for containers, and changes
 * them under load. Exits 1 if a step or a send fails, or an acknowledged message is missing.
 *
 *   scripts/suite.sh kubernetes [kind] [company] [cloud] [secured] [plain] [outage]
 *     [--earlier CLONE] [--definitions FOLDER]
 *
 * Needs root, iproute2, and these on the PATH: etcd, kube-apiserver, kube-controller-manager,
 * kube-scheduler, kubectl, helm, weed. conda-forge has them as etcd, kubernetes-server,
 * kubernetes-client, kubernetes-helm and seaweedfs. Without `--definitions`, `go` downloads those of
 * cert-manager, Prometheus' operator and the Gateway API.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { ownVersion } from '../../../src/platform/index.ts'
import { findProgram } from '../../helpers/needs.ts'
import { isInside, runInside } from '../chaos/isolation.ts'
import { exec } from './controlPlane.ts'
import { Fixture } from './fixture.ts'
import { print, scenario } from './load.ts'
import { SCENARIOS } from './scenarios.ts'

const PROGRAMS = 'etcd kube-apiserver kube-controller-manager kube-scheduler kubectl helm weed'
/** Go modules, each with the files of the definitions that the chart uses. */
const MODULES = {
  'github.com/cert-manager/cert-manager@v1.21.3': ['certificates', 'issuers'].map(
    name => `deploy/crds/cert-manager.io_${name}.yaml`
  ),
  'github.com/prometheus-operator/prometheus-operator@v0.92.1': [
    'servicemonitors',
    'podmonitors',
    'prometheusrules'
  ].map(name => `example/prometheus-operator-crd/monitoring.coreos.com_${name}.yaml`),
  'sigs.k8s.io/gateway-api@v1.6.3': ['httproutes', 'grpcroutes', 'backendtlspolicies'].map(
    name => `config/crd/standard/gateway.networking.k8s.io_${name}.yaml`
  )
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { earlier: { type: 'string' }, definitions: { type: 'string' } }
})

async function download(): Promise<string[]> {
  const files: string[] = []
  for (const [module, paths] of Object.entries(MODULES)) {
    const { stdout } = await exec('go', ['mod', 'download', '-json', module], { cwd: tmpdir() })
    files.push(...paths.map(path => join(JSON.parse(stdout).Dir, path)))
  }
  return files
}

async function run(definitions: string[]): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'ledgermq-'))
  console.log(`Logs: ${directory}/logs`)
  const earlier = values.earlier === undefined ? {} : { earlier: resolve(values.earlier) }
  const programs = { [ownVersion()]: process.cwd(), next: process.cwd(), ...earlier }
  const fixture = await Fixture.open(directory, definitions, programs)
  const usual = positionals.length === 0 && values.earlier === undefined
  const names = usual ? ['kind', 'company', 'cloud', 'secured', 'plain', 'outage'] : positionals
  const execute = async (name: string): Promise<boolean> => {
    try {
      await SCENARIOS[name as keyof typeof SCENARIOS](fixture, values.earlier ?? '')
      return true
    } catch (error) {
      print(error)
      return false
    }
  }
  const all = [...names, ...Object.keys(earlier)].filter(name => name !== 'outage')
  const results = await Promise.all(all.map(name => scenario.run(name, execute, name)))
  if (names.includes('outage')) results.push(await scenario.run('outage', execute, 'outage'))
  const { crashes } = fixture.kubelets
  for (const crash of crashes) console.log(crash)
  if (results.includes(false) || crashes.length > 0) process.exit(1)
  rmSync(directory, { recursive: true })
  process.exit(0)
}

if (isInside()) await run(JSON.parse(process.env['DEFINITIONS']!))
else {
  const missing = PROGRAMS.split(' ').filter(name => findProgram(name) === undefined)
  if (missing.length > 0)
    throw new Error(`${missing.join(', ')}: not on the PATH, see test/programs/kubernetes/main.ts`)
  const files = values.definitions === undefined ? await download() : [values.definitions]
  process.env['DEFINITIONS'] = JSON.stringify(files)
  process.exit(await runInside())
}
