import { parseFileVersions, RequestCode } from '../../protocol/index.ts'
import { readBody } from '../cluster/bodies.ts'
import { AdminPart } from './adminPart.ts'
import type * as Responses from './adminResponses.ts'

/**
 * Manages the accounts of brokers with `aclEnable=true`. A change on any member of a group is
 * replicated to all of them.
 */
export class AccessAdmin extends AdminPart {
  /**
   * UPDATE_AND_CREATE_ACL_CONFIG (50). Fields that are missing keep their values.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async putAccount(broker: string, account: Responses.AccessAccount): Promise<void> {
    const { topicPerms, groupPerms, ...fields } = account
    await this.caller.request(broker, RequestCode.UPDATE_AND_CREATE_ACL_CONFIG, {
      ...fields,
      topicPerms: topicPerms?.join(),
      groupPerms: groupPerms?.join()
    })
  }

  /**
   * DELETE_ACL_CONFIG (51).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async deleteAccount(broker: string, accessKey: string): Promise<void> {
    await this.caller.request(broker, RequestCode.DELETE_ACL_CONFIG, { accessKey })
  }

  /**
   * UPDATE_GLOBAL_WHITE_ADDRS_CONFIG (53): sets the addresses that need no account. `file` is a
   * full path; default plain_acl.yml.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async putWhiteAddresses(
    broker: string,
    addresses: readonly string[],
    file?: string
  ): Promise<void> {
    await this.caller.request(broker, RequestCode.UPDATE_GLOBAL_WHITE_ADDRS_CONFIG, {
      globalWhiteAddrs: addresses.join(),
      aclFileFullPath: file
    })
  }

  /**
   * GET_BROKER_CLUSTER_ACL_INFO (52), for this broker only.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async versions(broker: string): Promise<Responses.AccessVersions> {
    const code = RequestCode.GET_BROKER_CLUSTER_ACL_INFO
    const response = await this.caller.request(broker, code)
    const { allAclFileVersion: text } = response.header
    return {
      clusterName: response.header.clusterName,
      brokerName: response.header.brokerName,
      brokerAddress: response.header.brokerAddr,
      files: readBody({ decode: () => parseFileVersions(text) }, null, broker)
    }
  }
}
