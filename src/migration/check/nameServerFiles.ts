/** Derives the configuration files of new name servers from the settings of the running ones. */
import { reasonOf } from '../../platform/index.ts'
import {
  type Credentials,
  KVTable,
  RequestCode,
  ResponseCode,
  readConfigText,
  writePropertiesFile
} from '../../protocol/index.ts'
import type { RemotingClient } from '../../remoting/index.ts'
import { RemoteBroker } from '../live/remoteBroker.ts'

/**
 * No request lists the namespaces of the KV configuration. So the new name server gets the old
 * one's `kvConfigPath`, and reads the same file.
 */
const INHERITED = [
  'listenPort',
  'bindAddress',
  'kvConfigPath',
  'orderMessageEnable',
  'returnOrderTopicConfigToBroker',
  'supportActingMaster',
  'enableAllTopicList',
  'enableTopicList',
  'needWaitForService',
  'waitSecondsForService',
  'deleteTopicWithBrokerRegistration'
]

/**
 * Resolves to the files for a broker's name servers, by their relative paths. Adds a warning for
 * each name server that cannot be read, and the topics of ORDER_TOPIC_CONFIG to `orderedTopics`.
 */
export async function readNameServers(
  broker: ReadonlyMap<string, string>,
  { client, credentials }: { client: RemotingClient; credentials: Credentials | null },
  warnings: string[],
  orderedTopics: Set<string>
): Promise<Map<string, string>> {
  const files = new Map<string, string>()
  for (const address of broker.get('namesrvAddr')?.match(/[^;\s]+/g) ?? []) {
    try {
      const nameServer = new RemoteBroker(address, client, credentials)
      const body = await nameServer.request(RequestCode.GET_NAMESRV_CONFIG)
      const fields = { namespace: 'ORDER_TOPIC_CONFIG' }
      const ordered = await nameServer.call(RequestCode.GET_KVLIST_BY_NAMESPACE, fields)
      if (ordered.code === ResponseCode.SUCCESS && ordered.body !== null)
        for (const topic of KVTable.decode(ordered.body).table.keys()) orderedTopics.add(topic)
      const entries = [...readConfigText(String(body))].filter(([key]) => INHERITED.includes(key))
      const head = `# Written by mqadmin migrate check from the settings of ${address}\n`
      files.set(`namesrv/${address.replaceAll(':', '-')}.conf`, head + writePropertiesFile(entries))
    } catch (error) {
      warnings.push(`No file is written for the name server ${address}: ${reasonOf(error)}`)
    }
  }
  return files
}
