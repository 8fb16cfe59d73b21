import type { Clusters } from '../../client/index.ts'
import { pushTo } from '../../platform/index.ts'
import { MESSAGE_TYPE_NAMES } from '../../protocol/index.ts'
import { loadAcl } from '../acl/acl.ts'
import {
  changePolicy,
  changeUser,
  createPolicy,
  createUser,
  deletePolicy,
  deleteUser
} from '../acl/aclActions.ts'
import { memberAt, redactedValue } from '../cluster/broker.ts'
import { TextError } from '../errors.ts'
import { addNameServers, preferNameServers, switchTls } from '../nameServers/nameServers.ts'
import type { ChangeCall, Changes, Reads } from './endpoint.ts'

export const CLUSTER_READS: Reads = {
  'cluster/list.query': async ({ source }) => {
    const known = await source.clusters()
    const servers: Record<string, Record<string, unknown>> = {}
    for (const { brokerName, addresses } of known.brokers.values())
      for (const [id, address] of addresses) {
        // A broker that does not respond only affects its own row.
        const stats = await source.runtimeStats(address).catch(() => new Map<string, string>())
        servers[brokerName] = { ...servers[brokerName], [id]: Object.fromEntries(stats) }
      }
    return {
      clusterInfo: clusterInfo(known),
      brokerServer: servers,
      messageTypes: Object.fromEntries(
        [...MESSAGE_TYPE_NAMES, 'UNSPECIFIED'].map(type => [type, type])
      )
    }
  },
  'cluster/brokerConfig.query': async ({ source, of }) => {
    const { address } = await memberAt(source, of('brokerAddr'))
    const config = await source.admin.brokers.config(address)
    return Object.fromEntries(
      [...config].map(([name, value]) => [name, redactedValue(name, value)])
    )
  },
  'rocketmq/nsaddr.query': ({ source }) => Promise.resolve(nameServers(source.admin)),
  'ops/homePage.query': ({ source }) =>
    Promise.resolve({
      namesvrAddrList: source.sources.names,
      currentNamesrv: nameServers(source.admin),
      useVIPChannel: false,
      useTLS: source.sources.usesTls
    }),
  'acl/users.query': async ({ source }) =>
    (await loadAcl(source, { of: () => '' })).users.map(({ name, type, status }) => ({
      username: name,
      password: null,
      userType: type,
      userStatus: status
    })),
  'acl/acls.query': async ({ source, of }) => {
    const { policies } = await loadAcl(source, {
      of: name => (name === 'q' ? of('searchParam') : '')
    })
    const subjects = new Map<string, object[]>()
    for (const { subject, type, resource, actions, sourceIps, decision } of policies) {
      const entry = { resource, actions, sourceIps, decision }
      pushTo(subjects, subject, { policyType: type, entries: [entry] })
    }
    return Array.from(subjects, ([subject, policies]) => ({ subject, policies }))
  }
}

function nameServers({ nameServers }: { nameServers: { addresses: readonly string[] } }): string {
  return nameServers.addresses.join(';')
}

function clusterInfo({ clusters, brokers }: Clusters): object {
  return {
    brokerAddrTable: Object.fromEntries(
      Array.from(brokers, ([name, { cluster, addresses }]) => [
        name,
        { cluster, brokerName: name, brokerAddrs: Object.fromEntries(addresses) }
      ])
    ),
    clusterAddrTable: Object.fromEntries(clusters)
  }
}

export const CLUSTER_CHANGES: Changes = {
  'ops/addNameSvrAddr.do': async call => {
    await call.run(addNameServers, { servers: call.of('newNamesrvAddr') })
    return true
  },
  'ops/updateNameSvrAddr.do': async call => {
    await call.run(preferNameServers, { servers: call.of('nameSvrAddrList') })
    return true
  },
  'ops/updateUseTLS.do': async call => {
    await call.run(switchTls, { on: call.of('useTLS').toLowerCase() === 'true' })
    return true
  },
  // The console uses the brokers' regular client port, so the VIP channel is always off.
  'ops/updateIsVIPChannel.do': ({ of }) =>
    of('useVIPChannel').toLowerCase() === 'true'
      ? Promise.reject(new TextError('The console needs no VIP channel'))
      : Promise.resolve(true),
  'acl/createUser.do': call => putUser(call, createUser),
  'acl/updateUser.do': call => putUser(call, changeUser),
  'acl/deleteUser.do': async call => {
    await call.run(deleteUser, { user: call.of('username'), place: locationOf(call) })
    return true
  },
  'acl/createAcl.do': call => putPolicies(call, createPolicy),
  'acl/updateAcl.do': call => putPolicies(call, changePolicy),
  'acl/deleteAcl.do': async call => {
    const user = call.of('subject').replace(/^User:/, '')
    await call.run(deletePolicy, { user, place: locationOf(call), resource: call.of('resource') })
    return true
  }
}

/** Returns the cluster, or the chosen broker group of it. */
function locationOf({ of }: ChangeCall): string {
  return of('brokerName') === '' ? of('clusterName') : `${of('clusterName')}/${of('brokerName')}`
}

async function putUser(call: ChangeCall, action: typeof createUser): Promise<true> {
  const { username, password, userType, userStatus } = call.object('userInfo')
  await call.run(action, {
    user: username,
    place: locationOf(call),
    ...(password ? { password } : {}),
    type: String(userType).toLowerCase() === 'super' ? 'Super' : 'Normal',
    ...(action === changeUser
      ? { status: String(userStatus).toLowerCase() === 'disable' ? 'disable' : 'enable' }
      : {})
  })
  return true
}

interface Policy {
  readonly entries: readonly {
    readonly resource: readonly string[] | string
    readonly actions: readonly string[]
    readonly sourceIps?: readonly string[] | null
    readonly decision: string
  }[]
}

async function putPolicies(call: ChangeCall, action: typeof createPolicy): Promise<true> {
  const user = call.of('subject').replace(/^User:/, '')
  const policies = Object.values(call.object('policies')) as Policy[]
  for (const { resource, actions, sourceIps, decision } of policies.flatMap(
    ({ entries }) => entries
  ))
    for (const each of [resource].flat())
      await call.run(action, {
        user,
        place: locationOf(call),
        resource: each,
        permissions: actions,
        decision,
        ...(sourceIps?.length ? { from: sourceIps.join(',') } : {})
      })
  return true
}
