import type { Exposure } from '../../platform/index.ts'
import type { Settings } from './settings.ts'
import type { ConfigValues } from './table.ts'

/**
 * Returns what a broker's configuration says about other machines. `configured` must not have the
 * addresses that the broker has chosen for itself: by default it advertises one of the network.
 */
export function exposureOf(configured: ConfigValues, settings: Settings): Exposure {
  const { aclEnable, authenticationEnabled, bindAddress, brokerIP1, brokerIP2 } = configured
  // Testcontainers changes the address and the port of a running broker to those that Docker has
  // published. That address is usually localhost, but its clients arrive from Docker's gateway.
  const isPublished = brokerIP1 !== '' && configured.formerListenPort > 0
  return {
    hasAccounts: aclEnable || authenticationEnabled,
    bindAddress: bindAddress || (isPublished ? '0.0.0.0' : ''),
    hosts: [
      brokerIP1,
      brokerIP2,
      ...(settings.part === 'member' ? settings.peers.map(({ host }) => host) : []),
      ...settings.nameServers,
      ...settings.rocketmqMasters,
      settings.masterAddress ?? '',
      settings.leaderAddress ?? '',
      configured.siteWitness
    ]
  }
}
