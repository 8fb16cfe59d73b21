import { abortable, checkSignal } from '../aborting.ts'
import { because, ClientError } from '../errors.ts'
import { checkOptions } from '../options.ts'
import { Producer } from '../send/producer.ts'
import { Client } from './client.ts'
import type { ConnectOptions } from './clientOptions.ts'
import { checkNames } from './optionNames.ts'

/** Producer group of clients that name none. */
const GROUP_DEFAULT = 'ledgermq'

/**
 * Connects to a cluster: `connect()` by the environment variable NAMESRV_ADDR, else to this
 * machine; `connect('mq.example.com')` by the address of a name server, or several. Rejects with
 * NO_NAME_SERVER if none answers.
 */
export async function connect(
  nameServers?: string | readonly string[] | ConnectOptions,
  given: ConnectOptions = {}
): Promise<Client> {
  const isAddress = typeof nameServers === 'string' || Array.isArray(nameServers)
  const options = isAddress ? { ...given, nameServers } : (nameServers ?? given)
  checkOptions(options)
  checkNames('connect', options)
  const { signal, ...others } = options as ConnectOptions
  checkSignal(signal)
  const client = {
    group: GROUP_DEFAULT,
    whenFull: 'wait' as const,
    // Binary headers cost both sides less than JSON.
    serialization: 'ROCKETMQ' as const,
    ...others
  }
  const producer = new Producer(client)
  try {
    await abortable(signal, producer.start())
    return new Client(client, producer)
  } catch (error) {
    await producer.close()
    if (!(error instanceof ClientError) || error.code !== 'NO_NAME_SERVER') throw error
    throw because(error.code, 'pass the right address to connect(), or set NAMESRV_ADDR', error)
  }
}
