import {
  encodeCommand,
  MessageProperty,
  propertiesText,
  type RemotingCommand,
  RequestCode,
  SerializeType
} from '../../../src/protocol/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { damagedBytes, HOSTILE_NAMES, hostileBody, hostileField, mutateJson } from './hostile.ts'
import { commandIn, recordedExchanges } from './recorded.ts'

/** Valid changes of a server's settings would harm the well-behaved client for good reason: only rejected ones are sent. */
const CONFIGURATION_CODES: ReadonlySet<number> = new Set([
  RequestCode.UPDATE_BROKER_CONFIG,
  RequestCode.UPDATE_NAMESRV_CONFIG
])
const CONFIGURATION_BODIES = [
  '',
  'maxMessageSize=abc',
  'maxMessageSize=-1',
  'flushDiskType=NO_SUCH',
  'brokerPermission=99999999999',
  'no equals sign',
  '=',
  `${'k'.repeat(100_000)}=v`,
  `unknownKey=${'v'.repeat(100_000)}`,
  'listenPort=1\u0000',
  'enableTopicList=perhaps'
]

/** Names of header fields, so that generated requests get past the first check. */
const FIELD_NAMES = [
  'topic',
  'queueId',
  'consumerGroup',
  'producerGroup',
  'group',
  'offset',
  'commitOffset',
  'queueOffset',
  'timestamp',
  'maxMsgNums',
  'sysFlag',
  'suspendTimeoutMillis',
  'subVersion',
  'subscription',
  'expressionType',
  'key',
  'maxNum',
  'beginTimestamp',
  'endTimestamp',
  'defaultTopic',
  'readQueueNums',
  'writeQueueNums',
  'perm',
  'topicFilterType',
  'order',
  'topicSysFlag',
  'attributes',
  'groupName',
  'srcGroup',
  'destGroup',
  'offline',
  'isForce',
  'clientId',
  'clientAddr',
  'msgId',
  'statsName',
  'statsKey',
  'index',
  'count',
  'delayLevel',
  'originMsgId',
  'maxReconsumeTimes',
  'namespace',
  'value',
  'brokerName',
  'brokerAddr',
  'clusterName',
  'brokerId',
  'haServerAddr',
  'compressed',
  'bodyCrc32',
  'heartbeatTimeoutMillis',
  'cluster',
  'filterGroups',
  'compareGroup',
  'setZeroIfNotFound',
  'boundaryType',
  'topicList',
  'minTimestamp',
  'invisibleTime',
  'pollTime',
  'bornTime',
  'initMode',
  'expType',
  'exp',
  'attemptId',
  'extraInfo'
]

const CODES: readonly number[] = Object.values(RequestCode)

/**
 * One item to send. With `command` it is a complete frame, and a response with its opaque is
 * expected.
 */
export interface FuzzInput {
  bytes: Buffer
  command: RemotingCommand | null
}

/**
 * Renames the broker group of a recorded request to a name server. The target has the recorded
 * name, and a valid request to unregister it or to make it read-only would rightly stop its sends.
 */
function forOtherGroup(frame: Buffer): Buffer {
  const command = commandIn(frame)
  if (command.extFields?.['brokerName'] === undefined) return frame
  command.extFields['brokerName'] = 'fuzzed-0'
  return Buffer.concat(encodeCommand(command))
}

/** Makes requests that are wrong in every way that is known, from recorded ones and from nothing. */
export class FrameMaker {
  readonly #random: SeededRandom
  readonly #recorded: readonly Buffer[]
  /** Names that exist, so that wrong requests reach real topics and groups. */
  readonly #names: readonly string[]
  /** Codes that get response code 3; requested only occasionally. */
  readonly #unsupported = new Set<number>()
  #opaque = 1

  constructor(random: SeededRandom, names: readonly string[]) {
    this.#random = random
    this.#names = names
    this.#recorded = recordedExchanges().map(({ request }) => forOtherGroup(request))
  }

  /** The server does not know this code: better use is made of the time with others. */
  learnUnsupported(code: number): void {
    this.#unsupported.add(code)
  }

  next(): FuzzInput {
    const way = this.#random.below(100)
    if (way < 35) return this.#whole(this.#soonResponded(this.#twisted()))
    if (way < 65) return this.#whole(this.#soonResponded(this.#generated()))
    if (way < 70) return this.#whole(this.#hungryPull())
    if (way < 74) return this.#whole(this.#wildPop())
    if (way < 78) return this.#whole(this.#wildSend())
    if (way < 80) return this.#whole(this.#wildHeartbeat())
    return { bytes: way < 93 ? this.#damaged() : this.#noise(), command: null }
  }

  #whole(command: RemotingCommand): FuzzInput {
    return { bytes: Buffer.concat(encodeCommand(command)), command }
  }

  /** A pull must not be held for longer than a fuzzer waits for its response. */
  #soonResponded(command: RemotingCommand): RemotingCommand {
    if (command.extFields?.['suspendTimeoutMillis'] !== undefined)
      command.extFields['suspendTimeoutMillis'] = this.#random.pick(['-5', '0', '50', '200', 'x'])
    if (command.extFields?.['pollTime'] !== undefined)
      command.extFields['pollTime'] = this.#random.pick(['-5', '0', '50', '200', 'x'])
    return command
  }

  #recordedCommand(): RemotingCommand {
    for (;;) {
      const command = commandIn(this.#random.pick(this.#recorded))
      if (!this.#isWaste(command.code)) return command
    }
  }

  #isWaste(code: number): boolean {
    return this.#unsupported.has(code) && this.#random.chance(19 / 20)
  }

  #base(code: number): RemotingCommand {
    const random = this.#random
    const fitsBinary = code < 32_768
    return {
      code,
      language: random.chance(1 / 10) ? random.below(256) : 0,
      version: random.pick([0, 28, 62, 317, 409, 479, 32_767]),
      opaque: this.#opaque++,
      flag: random.chance(1 / 12) ? 2 : 0,
      remark: random.chance(1 / 30) ? 'remark' : null,
      extFields: {},
      body: null,
      serializeType:
        fitsBinary && random.chance(1 / 3) ? SerializeType.ROCKETMQ : SerializeType.JSON
    }
  }

  /** A recorded request with a few corrupted parts. */
  #twisted(): RemotingCommand {
    const random = this.#random
    const command = this.#recordedCommand()
    command.opaque = this.#opaque++
    command.flag &= 2
    const fields = { ...command.extFields }
    for (let n = random.below(4); n > 0; n--) {
      const names = Object.keys(fields)
      if (names.length === 0 || random.chance(1 / 8))
        fields[random.pick(FIELD_NAMES)] = this.#value('')
      else {
        const name = random.pick(names)
        if (random.chance(1 / 5)) delete fields[name]
        else fields[name] = this.#value(name)
      }
    }
    command.extFields = random.chance(1 / 25) ? null : fields
    if (CONFIGURATION_CODES.has(command.code)) command.body = this.#configuration()
    else if (command.body !== null && random.chance(1 / 2))
      command.body = this.#twistedBody(command.body)
    else if (random.chance(1 / 10)) command.body = hostileBody(random)
    if (random.chance(1 / 15)) command.version = random.below(65_536) - 32_768
    return command
  }

  #twistedBody(body: Buffer): Buffer {
    const random = this.#random
    if (random.chance(1 / 3)) return hostileBody(random)
    try {
      let value: unknown = JSON.parse(body.toString())
      for (let n = random.below(3); n >= 0; n--) value = mutateJson(random, value)
      return Buffer.from(JSON.stringify(value) ?? '')
    } catch {
      return damagedBytes(random, body)
    }
  }

  /** Any request code with any fields. */
  #generated(): RemotingCommand {
    const random = this.#random
    const code = random.chance(1 / 8)
      ? random.pick([-1, 0, 1, 9, 999, 32_767, 65_535, 200_049, 2_147_483_647, -2_147_483_648])
      : this.#knownCode()
    const command = this.#base(code)
    const fields: Record<string, string> = {}
    const most = random.chance(1 / 2)
    for (const name of FIELD_NAMES)
      if (most ? random.chance(9 / 10) : random.chance(1 / 4)) fields[name] = this.#value(name)
    command.extFields = fields
    if (CONFIGURATION_CODES.has(code)) command.body = this.#configuration()
    else if (random.chance(1 / 3)) command.body = hostileBody(random)
    else if (random.chance(1 / 2)) command.body = this.#recordedCommand().body
    return command
  }

  #knownCode(): number {
    for (;;) {
      const code = this.#random.pick(CODES)
      if (!this.#isWaste(code)) return code
    }
  }

  #hungryPull(): RemotingCommand {
    const random = this.#random
    const command = this.#base(
      random.pick([RequestCode.PULL_MESSAGE, RequestCode.LITE_PULL_MESSAGE])
    )
    const number = (): string => this.#value('n')
    command.extFields = {
      consumerGroup: this.#name(),
      topic: random.pick(this.#names),
      queueId: random.chance(1 / 2) ? '0' : number(),
      queueOffset: number(),
      maxMsgNums: number(),
      sysFlag: String(random.below(32)),
      commitOffset: number(),
      suspendTimeoutMillis: random.pick(['1', '50', '200']),
      subVersion: number(),
      subscription: random.pick([
        '*',
        'A || B',
        '||',
        '',
        'a'.repeat(5_000),
        'x || '.repeat(2_000),
        "n BETWEEN 1 AND 9 OR KEYS CONTAINS 'k'",
        `${'('.repeat(5_000)}n = 1`,
        `n IN (${"'x',".repeat(3_000)}'y')`,
        `n = 1${' OR n > 2'.repeat(2_500)}`
      ]),
      expressionType: random.pick(['TAG', 'SQL92', 'OTHER', ''])
    }
    return command
  }

  /**
   * Pops, and operations on popped messages, with handles that were never issued or belong to
   * others.
   */
  #wildPop(): RemotingCommand {
    const random = this.#random
    const command = this.#base(
      random.pick([
        RequestCode.POP_MESSAGE,
        RequestCode.POP_MESSAGE,
        RequestCode.ACK_MESSAGE,
        RequestCode.BATCH_ACK_MESSAGE,
        RequestCode.CHANGE_MESSAGE_INVISIBLETIME,
        RequestCode.NOTIFICATION,
        RequestCode.PEEK_MESSAGE,
        RequestCode.POLLING_INFO,
        RequestCode.QUERY_ASSIGNMENT,
        RequestCode.SET_MESSAGE_REQUEST_MODE
      ])
    )
    const number = (): string => random.pick(['0', '1', '-1', '32', this.#value('n')])
    const reviveQueue = random.pick(['0', '7', '999', number()])
    const handle = `${number()} ${number()} ${number()} ${reviveQueue} ${random.pick(['0', '1', '2', '3', 'x'])} b ${number()} ${number()}`
    const group = `fuzz-${random.below(20)}`
    const topic = random.chance(3 / 4) ? random.pick(this.#names) : this.#name()
    command.extFields = {
      consumerGroup: random.chance(3 / 4) ? group : this.#name(),
      topic,
      queueId: random.pick(['-1', '0', number()]),
      maxMsgNums: number(),
      invisibleTime: random.pick(['0', '1', '50', '60000', number()]),
      pollTime: random.pick(['-5', '0', '50', '200']),
      bornTime: random.pick(['0', '0', number()]),
      initMode: random.pick(['0', '1', number()]),
      expType: random.pick(['TAG', 'SQL92', 'OTHER', '']),
      exp: random.pick(['*', 'A || B', '||', '', 'n > 1', `${'('.repeat(3_000)}n = 1`]),
      order: random.pick(['true', 'false', 'x']),
      attemptId: random.pick(['', 'a', 'b', 'c'.repeat(5_000)]),
      offset: number(),
      extraInfo: random.chance(1 / 5) ? hostileField(random, 'i') : handle
    }
    const ack = {
      c: group,
      t: topic,
      r: random.pick(['0', '1', '2', 'x']),
      so: random.pick([0, 1, -1, 2 ** 52, 'x']),
      q: random.pick([0, -1, 70_000]),
      rq: random.pick([0, 999, -1]),
      pt: random.below(1_000),
      it: 1,
      b: random.pick(['AQI=', '', '////', 'A'.repeat(20_000)])
    }
    const assignment = {
      clientId: 'x',
      consumerGroup: group,
      messageModel: 'CLUSTERING',
      strategyName: 'AVG',
      topic
    }
    const mode = {
      consumerGroup: group,
      mode: 'POP',
      popShareQueueNum: random.pick([-1, 0, 3, 'x']),
      topic
    }
    const body = random.pick([{ acks: [ack, ack], brokerName: 'b' }, assignment, mode])
    command.body = random.chance(1 / 5) ? hostileBody(random) : Buffer.from(JSON.stringify(body))
    return command
  }

  #wildSend(): RemotingCommand {
    const random = this.#random
    const batch = random.chance(1 / 3)
    const command = this.#base(
      batch
        ? RequestCode.SEND_BATCH_MESSAGE
        : random.pick([RequestCode.SEND_MESSAGE_V2, RequestCode.SEND_MESSAGE_V2, 324, 325])
    )
    const delayed = propertiesText([[MessageProperty.DELAY, '1']])
    command.extFields = {
      a: this.#name(),
      b: random.chance(1 / 2) ? random.pick(this.#names) : this.#name(),
      c: random.pick(['TBW102', 'TBW102', this.#name()]),
      d: random.pick(['4', '0', '-1', '2147483647']),
      e: random.chance(1 / 2) ? '0' : this.#value('n'),
      f: random.pick(['0', '1', '8', '255', '2147483647', '-1']),
      g: this.#value('n'),
      h: random.pick(['0', '-1', '2147483647', 'x']),
      i: random.chance(1 / 4) ? delayed : hostileField(random, 'i'),
      j: random.pick(['0', '-1', '17', '2147483647']),
      k: random.pick(['true', 'false', '']),
      l: this.#value('n'),
      m: String(batch)
    }
    command.body = random.chance(1 / 2) ? Buffer.from('body') : hostileBody(random)
    return command
  }

  /** Well-formed, of groups and topics that clients may name so. */
  #wildHeartbeat(): RemotingCommand {
    const command = this.#base(RequestCode.HEART_BEAT)
    const subscriptionDataSet = [{ topic: this.#name(), subString: '*' }]
    const consumerDataSet = [{ groupName: this.#name(), subscriptionDataSet }]
    const clientID = `fuzz-${this.#random.below(20)}`
    command.body = Buffer.from(JSON.stringify({ clientID, consumerDataSet }))
    return command
  }

  #configuration(): Buffer {
    return Buffer.from(this.#random.pick(CONFIGURATION_BODIES))
  }

  #name(): string {
    const random = this.#random
    if (random.chance(1 / 3)) return random.pick(this.#names)
    if (random.chance(1 / 2)) return `made-${random.below(100_000)}`
    return random.pick(HOSTILE_NAMES)
  }

  #value(name: string): string {
    if (this.#random.chance(1 / 4)) return this.#random.pick(this.#names)
    return hostileField(this.#random, name)
  }

  /** A recorded frame whose bytes were changed: mostly no frame any more. */
  #damaged(): Buffer {
    const random = this.#random
    const frame = Buffer.from(random.pick(this.#recorded))
    switch (random.below(5)) {
      case 0:
        return frame.subarray(0, random.below(frame.length))
      case 1: {
        frame.writeInt32BE(random.pick([-1, 0, 1, 3, 4, 0x00ff_ffff, 0x0100_0000, 0x7fff_ffff]), 0)
        return frame
      }
      case 2: {
        frame.writeInt32BE(random.pick([-1, 0, 1, 0x01ff_ffff, 0x00ff_ffff, 0x0500_0010]), 4)
        return frame
      }
      case 3:
        return Buffer.concat([frame, frame, frame.subarray(0, random.below(frame.length))])
      default:
        return damagedBytes(random, frame)
    }
  }

  #noise(): Buffer {
    const random = this.#random
    return random.pick([
      () => random.bytes(1 + random.below(2_000)),
      () => Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
      () => Buffer.from('16030100c8010000c40303', 'hex'),
      () => Buffer.alloc(1 + random.below(20_000)),
      () => Buffer.alloc(1 + random.below(20_000), 0xff)
    ])()
  }
}
