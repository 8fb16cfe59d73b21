/**
 * Rejects an upgrade that protects a running release in a single step. Its old and new pods would
 * reject each other, and its clients would be locked out. The chart's defaults would do just that
 * to a release that was installed without protection.
 */
import type { Hook, Protection } from './hook.ts'

const GUIDE = '"Secure a running release" in the README of the chart'

/** The pod template of a group's StatefulSet. */
interface PodSpec {
  readonly volumes?: readonly { readonly name: string }[]
  readonly containers?: readonly {
    readonly env?: readonly { readonly name: string; readonly value?: string }[]
  }[]
}

/** A protection that the running release lacks, with the values that avoid the outage. */
interface Gap {
  readonly what: string
  /** The value that leaves it off. */
  readonly keep: string
  /** The values of the first step towards it. */
  readonly begin: string
}

/** @throws Error that names the values with which the upgrade is safe. */
export async function assertGradualProtection({ api, plan }: Hook): Promise<void> {
  for (const { name } of plan.groups) {
    const set = await api.find<{ spec: { template: { spec: PodSpec } } }>(`statefulsets/${name}`)
    if (set === null) continue
    const gaps = gapsOf(set.spec.template.spec, plan.protection)
    if (plan.protection.guessesClients && (await api.find(`networkpolicies/${name}`)) === null)
      gaps.push({
        what: 'a network policy',
        keep: 'networkPolicy.enabled=false',
        begin: 'networkPolicy.clients'
      })
    if (gaps.length === 0) continue
    const beginnings = gaps.map(({ what, begin }) => `for ${what} with ${begin}`)
    // mqadmin prints only the first line of an error.
    throw new Error(
      [
        `${name} runs without protection that these values turn on at once, which would lock out its clients or split the group.`,
        `To keep the release as it is, add "--set ${gaps.map(({ keep }) => keep).join()}".`,
        `To secure it, follow ${GUIDE}, and begin ${beginnings.join('; ')}.`,
        'Nothing was changed.'
      ].join(' ')
    )
  }
}

function gapsOf({ volumes = [], containers = [] }: PodSpec, desired: Protection): Gap[] {
  const hasVolume = (name: string): boolean => volumes.some(each => each.name === name)
  const variables = new Map(containers[0]?.env?.map(({ name, value = '' }) => [name, value]))
  const hasTls = hasVolume('tls') || /-Dtls\.enable=/.test(variables.get('JAVA_OPT_EXT') ?? '')
  const gaps: Gap[] = []
  if (desired.accounts && desired.requiresRaftSecret && !variables.has('ADMIN_USER'))
    gaps.push({
      what: 'accounts',
      keep: 'auth.enabled=false',
      begin: 'auth.requireRaftSecret=false, in a maintenance window'
    })
  if (desired.usesTls && !hasTls)
    gaps.push({
      what: 'TLS',
      keep: 'tls.enabled=false',
      begin: 'tls.enforce=false,tls.internal=false'
    })
  // Each old pod has generated a certificate of its own, which no new pod would trust.
  if (desired.verifiesTls && hasTls && !hasVolume('tls'))
    gaps.push({
      what: 'verified certificates',
      keep: 'tls.verify=false',
      begin: 'tls.verify=false, and remove it in the next upgrade'
    })
  if (desired.requiresMemberTls && !hasVolume('members'))
    gaps.push({
      what: 'TLS between members',
      keep: 'memberTls.generate=false',
      begin: 'memberTls.enforce=false'
    })
  return gaps
}
