/** Applications that keep sending to the topic Orders while the operator works. */
import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { Producer } from '../../../src/client/index.ts'
import { reasonOf, silentLogger } from '../../../src/platform/index.ts'
import type { Credentials } from '../../../src/protocol/index.ts'
import { Code } from '../../../src/proxy/wire/index.ts'
import { RpcClient } from '../../proxy/rpcClient.ts'
import { until } from './machines.ts'

const PAUSE_MS = 300
/** A busy machine must not count as a failure. */
const TIMEOUT_MS = 20_000
/** The tests shorten the brokers' grace period, so clients must learn new routes sooner. */
const ROUTE_POLL_MS = 1_000

export interface Access extends Pick<Credentials, 'accessKey' | 'secretKey'> {
  readonly nameServers: string
  /** The file of the authority; missing for plaintext. */
  readonly trustCertPath?: string
}

export interface Sender {
  readonly name: string
  /** Resolves when the message is acknowledged. */
  send(body: string): Promise<unknown>
  close(): unknown
}

export async function nodeSender({ trustCertPath, ...access }: Access): Promise<Sender> {
  const producer = new Producer({
    ...access,
    ...(trustCertPath === undefined ? {} : { tls: { trustCertPath } }),
    producerGroup: 'shop-node',
    logger: silentLogger,
    callTimeoutMs: TIMEOUT_MS,
    routePollIntervalMs: ROUTE_POLL_MS
  })
  await producer.start()
  return {
    name: 'node',
    send: body => producer.send({ topic: 'Orders', body }),
    close: () => producer.close()
  }
}

/** Tries the proxies in turn, as the gRPC client for Java does with a list of endpoints. */
export function grpcSender(access: Access, proxies: readonly string[]): Sender {
  const authority = readFileSync(access.trustCertPath!)
  const sendAt = async (address: string, body: string): Promise<void> => {
    // A new connection has no backoff from the time when its proxy was down.
    const client = new RpcClient(address, 'shop-grpc', '', true, authority)
    client.sign(access.accessKey, access.secretKey)
    const systemProperties = { messageId: body.replace(/\W/g, '') }
    const messages = [{ topic: { name: 'Orders' }, body: Buffer.from(body), systemProperties }]
    const { status } = await client
      .call('SendMessage', { messages }, TIMEOUT_MS)
      .finally(() => client.close())
    if (status?.code !== Code.OK) throw new Error(status?.message)
  }
  const send = (body: string, [address, ...others] = proxies): Promise<void> =>
    sendAt(address!, body).catch(error =>
      others.length > 0 ? send(body, others) : Promise.reject(error)
    )
  return { name: 'grpc', send, close: () => {} }
}

/** Runs RocketMQ's Java client from `classPath`. Its source and logs go to `directory`. */
export function javaSender(access: Access, classPath: string, directory: string): Sender {
  const { accessKey, secretKey, nameServers, trustCertPath } = access
  writeFileSync(
    `${directory}/Send.java`,
    `import org.apache.rocketmq.acl.common.*;
    import org.apache.rocketmq.client.producer.*;
    import org.apache.rocketmq.common.message.Message;
    class Send {
      public static void main(String[] args) throws Exception {
        var account = new AclClientRPCHook(new SessionCredentials("${accessKey}", "${secretKey}"));
        var producer = new DefaultMQProducer("shop-java", account);
        producer.setNamesrvAddr("${nameServers}");
        producer.setUseTLS(${trustCertPath !== undefined});
        producer.setSendMsgTimeout(${TIMEOUT_MS});
        producer.setPollNameServerInterval(${ROUTE_POLL_MS});
        producer.start();
        for (var lines = new java.util.Scanner(System.in); lines.hasNextLine(); )
          try {
            producer.send(new Message("Orders", lines.nextLine().getBytes()));
            System.out.println("RESULT ok");
          } catch (Exception error) {
            System.out.println("RESULT " + (error + ": " + error.getCause()).replace('\\n', ' '));
          }
        System.exit(0);
      }
    }`
  )
  const tls = [
    'test.mode.enable=false',
    'client.authServer=true',
    `client.trustCertPath=${trustCertPath}`
  ]
  const options = [
    ...['-Xmx128m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', `-Duser.home=${directory}`],
    ...(trustCertPath === undefined ? [] : tls.map(option => `-Dtls.${option}`))
  ]
  const java = spawn('java', [...options, '-cp', classPath, `${directory}/Send.java`], {
    stdio: ['pipe', 'pipe', 'inherit']
  })
  const lines = createInterface({ input: java.stdout })[Symbol.asyncIterator]()
  const send = async (body: string): Promise<void> => {
    java.stdin.write(`${body}\n`)
    for (let line = await lines.next(); line.value !== 'RESULT ok'; line = await lines.next())
      if (line.done || line.value.startsWith('RESULT'))
        throw new Error(line.value ?? 'Java has ended')
  }
  return { name: 'java', send, close: () => java.stdin.end() }
}

export class Load {
  readonly acknowledged: string[] = []
  /** The reasons of the sends that have failed. */
  readonly failures: string[] = []
  readonly #senders: readonly Sender[]
  readonly #sending: Promise<unknown>
  #isStopped = false

  /** Resolves when each sender has reached the cluster once. Only later failures count. */
  static async start(senders: readonly Sender[]): Promise<Load> {
    for (const sender of senders)
      await until(`a send by ${sender.name}`, () => sender.send('"first"').then(() => true))
    return new Load(senders)
  }

  private constructor(senders: readonly Sender[]) {
    this.#senders = senders
    this.#sending = Promise.all(senders.map(sender => this.#send(sender)))
  }

  /** Resolves when each sender has had a further message acknowledged. */
  async flows(): Promise<void> {
    const count = this.acknowledged.length
    for (const { name } of this.#senders)
      await until(`a send by ${name}`, async () =>
        this.acknowledged.slice(count).some(body => body.startsWith(name))
      )
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#sending
    for (const sender of this.#senders) await sender.close()
  }

  async #send({ name, send }: Sender): Promise<void> {
    for (let number = 0; !this.#isStopped; number++) {
      const body = `${name}-${number}`
      await send(`"${body}"`).then(
        () => this.acknowledged.push(body),
        error => this.failures.push(`${body}: ${reasonOf(error)}`)
      )
      await pause(PAUSE_MS)
    }
  }
}
