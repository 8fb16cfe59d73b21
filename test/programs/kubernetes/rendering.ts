/** Renders the chart with Helm, without a cluster. */
import { execFileSync } from 'node:child_process'
import { parseAllDocuments } from 'yaml'
import type { Manifest } from './controlPlane.ts'
import type { Rendered } from './effects.ts'

export const CHART = 'deploy/kubernetes/ledgermq'

export function template(values: Manifest, release = 'ledgermq', ...more: string[]): string {
  const options = ['--kube-version', '1.34.0', '--namespace', 'default', '-f', '-', ...more]
  return execFileSync('helm', ['template', release, CHART, ...options], {
    input: JSON.stringify(values),
    encoding: 'utf8',
    stdio: 'pipe'
  })
}

export function objectsOf(text: string): Manifest[] {
  return parseAllDocuments(text).flatMap(document => {
    if (document.errors.length > 0) throw document.errors[0]
    return document.toJS() ?? []
  })
}

export function render(values: Manifest, release?: string): Rendered {
  const all = objectsOf(template(values, release))
  const get = (kind: string, suffix = ''): Manifest =>
    all.find(each => each['kind'] === kind && each['metadata'].name === `ledgermq${suffix}`) ?? {}
  const pods = all.flatMap(({ kind, spec, metadata }) =>
    kind === 'Pod' ? { metadata, spec } : ((spec?.jobTemplate?.spec ?? spec)?.template ?? [])
  )
  return { all, get, pods, broker: get('StatefulSet')['spec']?.template }
}
