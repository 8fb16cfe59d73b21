/** The cluster file of `mqadmin export` and `mqadmin apply`, for the console. */
import { ClusterFileError, loadPlanner, type Plan } from '../../admin/index.ts'
import { type Location, locationOptions, locations } from '../action.ts'
import { InputError, NotFoundError } from '../errors.ts'
import type { ClusterSource } from '../source.ts'

/** Returns the option for a cluster, or for one of its broker groups as `cluster/broker`. */
export async function checkedLocation(source: ClusterSource, location: string): Promise<Location> {
  const { clusters } = await source.clusters()
  const [cluster = '', ...rest] = location.split('/')
  const choices = (await locations(source)).join(', ')
  if (location === '') throw new InputError('Choose a cluster or broker as place: {0}.', [choices])
  if (
    !clusters.has(cluster) ||
    (rest.length > 0 && !clusters.get(cluster)!.includes(rest.join('/')))
  )
    throw new NotFoundError('There is no cluster or broker {0}. Choose one of {1}.', [
      location,
      choices
    ])
  return await locationOptions(source, location)
}

/**
 * Formats the file as JSON. With `passwordsFor`, it has the passwords, and rejects if the audit log
 * cannot first record that this viewer gets them.
 */
export async function exportedFile(
  source: ClusterSource,
  location: string,
  passwordsFor: string | null
): Promise<string> {
  const planner = await loadPlanner()
  const state = await planner.clusterState(source.admin, await checkedLocation(source, location))
  const content = await planner.exportCluster(state, { withPasswords: passwordsFor !== null })
  if (passwordsFor !== null)
    await source.audit.write({
      atMs: source.clock.wallMs(),
      user: passwordsFor,
      action: 'exportPasswords',
      effect: [`The passwords of ${Object.keys(content.users ?? {}).length} users are exported.`],
      commands: [],
      outcome: 'done'
    })
  return JSON.stringify(content, null, 2)
}

/**
 * Plans the import of a file. It reads no `passwordFile`, which would be a file of the console's
 * machine. Rejects with InputError if the file cannot be applied.
 */
export async function planImport(
  source: ClusterSource,
  location: string,
  text: string
): Promise<Plan> {
  const planner = await loadPlanner()
  try {
    const file = await planner.parseClusterFile(text)
    const state = await planner.clusterState(source.admin, await checkedLocation(source, location))
    return await planner.planCluster(state, file, {
      prune: false,
      passwords: planner.inlinePasswords(file),
      missingPassword: 'skip',
      account: null,
      nowMs: source.clock.wallMs()
    })
  } catch (error) {
    if (!(error instanceof ClusterFileError)) throw error
    throw rejectionOf(error)
  }
}

function rejectionOf({ problems }: ClusterFileError): InputError {
  return new InputError('The file cannot be imported: {0}', [problems.join('; ')])
}
