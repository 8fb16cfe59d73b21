// Reads the rendered chart, and prints deploy/kubernetes/secrets.yaml: the objects of the hook
// `prepare`, which there runs only the step that generates the Secrets.
import { readFileSync } from 'node:fs'
import { parseAllDocuments, stringify } from 'yaml'

const objects = parseAllDocuments(readFileSync(0, 'utf8'))
  .map(document => document.toJS())
  .filter(object => object?.metadata.annotations?.['helm.sh/hook']?.includes('pre-install'))
for (const object of objects) {
  delete object.metadata.annotations
  // The whole of `prepare` would resize volumes to the chart's defaults, not to the edited manifests.
  if (object.kind === 'Job') object.spec.template.spec.containers[0].command[2] = 'secrets'
}
const heading = '# Generates the Secrets that ledgermq.yaml needs: docs/operating/kubernetes.md\n'
process.stdout.write(heading + objects.map(object => `---\n${stringify(object)}`).join(''))
