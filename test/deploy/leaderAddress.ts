/** HAProxy and keepalived with their files of deploy/ha, for members in network namespaces. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HARNESS_ADDRESS, PREFIX } from '../programs/chaos/links.ts'

/** Network of the sample files. */
const SAMPLE_NETWORK = '192.168.0.'

export const BALANCERS = ['haproxy', 'keepalived'] as const
export type Balancer = (typeof BALANCERS)[number]

/** Returns the members' setting `leaderAddress`. */
export function leaderAddressOf(kind: Balancer): string {
  return `${kind === 'haproxy' ? HARNESS_ADDRESS : `${PREFIX}.9`}:10911`
}

/** Writes the configuration into the directory, and returns the command lines to run, by name. */
export function balancerCommands(
  kind: Balancer,
  directory: string,
  members: readonly string[]
): [name: string, argv: string[]][] {
  const name = kind === 'haproxy' ? 'haproxy.cfg' : 'keepalived.conf'
  const file = join(directory, name)
  const sample = readFileSync(join('deploy/ha', name), 'utf8')
  writeFileSync(file, sample.replaceAll(SAMPLE_NETWORK, `${PREFIX}.`))
  if (kind === 'haproxy') return [[kind, ['haproxy', '-db', '-f', file]]]
  return members.map(member => [
    `keepalived-${member}`,
    [
      ...['ip', 'netns', 'exec', member, 'keepalived', '--dont-fork', '--log-console', '-f', file],
      ...['-p', join(directory, `${member}.pid`), '-r', join(directory, `${member}.vrrp`)]
    ]
  ])
}
