import { ResponseCode } from '../protocol/index.ts'
import type { Decision } from './account.ts'

/** The rejection texts of a RocketMQ version, which clients and tools recognize. */
export interface RejectionTexts {
  /** The response code and the prefix of its remark. */
  readonly code: number
  readonly prefix: string
  readonly missingUser: string
  unknown(name: string): string
  disabled(name: string): string
  badSignature(name: string): string
  /** Rejects a request for a permission of an account that does not exist. */
  unknownSubject(name: string): string
  /** `host` is the address from which the request came. */
  noPermission(decision: Decision, host: string, code: number): string
}

/** Rejections of RocketMQ 5.3. */
export const rejectionTexts5: RejectionTexts = {
  code: ResponseCode.NO_PERMISSION,
  prefix: '',
  missingUser: 'username cannot be null.',
  unknown: name => `User:${name} is not found.`,
  disabled: name => `User:${name} is disabled.`,
  badSignature: () => 'check signature failed.',
  unknownSubject: name => `User:${name} not found.`,
  noPermission({ account, need, outcome }, host) {
    const { type, name } = need.resource
    const detail = outcome === null ? 'no matched policies.' : 'the decision is deny.'
    return `User:${account.name} has no permission to access ${type}:${name} from ${host}, ${detail}`
  }
}

/** Rejections of RocketMQ 4.9.8, which also adds its source location to the prefix. */
export const rejectionTexts4: RejectionTexts = {
  code: ResponseCode.SYSTEM_ERROR,
  prefix: 'org.apache.rocketmq.acl.common.AclException: ',
  missingUser: 'No accessKey is configured',
  unknown: name => `No acl config for ${name}`,
  disabled: name => `No acl config for ${name}`,
  badSignature: name => `Check signature failed for accessKey=${name}`,
  unknownSubject: name => `No acl config for ${name}`,
  noPermission({ account, need: { resource, actions } }, _host, code) {
    const isForAdmins =
      resource.type === 'Cluster' || actions.includes('Create') || actions.includes('Delete')
    return isForAdmins
      ? `Need admin permission for request code=${code}, but accessKey=${account.name} is not`
      : `No default permission for ${resource.type.toLowerCase()}:${resource.name}`
  }
}
