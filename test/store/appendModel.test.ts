// tier: fast
/** Compares the outcomes, counters and memory of the append path with a list of its requests. */
import { deepStrictEqual, ok } from 'node:assert'
import t from 'tap'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { createRealPlatform, ReusedBlocks } from '../../src/platform/index.ts'
import { decodeStoredMessage } from '../../src/protocol/index.ts'
import { APPEND_TIMEOUT_MS } from '../../src/store/append/append.ts'
import { CommitTimeout, TIMEOUT_CHECK_MS } from '../../src/store/append/commitTimeout.ts'
import type { Command, MessageInput } from '../../src/store/index.ts'
import { encodeCommand } from '../../src/store/tables/commandCodec.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { generator } from '../helpers/generator.ts'
import { MemoryDisk } from '../helpers/memoryDisk.ts'
import { sized } from '../helpers/needs.ts'
import { message, type Opened, openFake, raftOptions, Waiter } from './helpers.ts'

const ENTRY_BYTES_MAX = 4088
/** A stored message of topic `T` without body and properties. */
const EMPTY_BYTES = 92

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0)
const ofSize = (bytes: number, queueId = 0, fill = 'x'): MessageInput =>
  message('T', queueId, ''.padEnd(bytes - EMPTY_BYTES, fill))
const putValue = (value: string): Command => ({ type: 'putValue', room: 'r', key: 'k', value })
const commandOfSize = (bytes: number): Command =>
  putValue('v'.repeat(bytes - encodeCommand(putValue('')).length))

/** Counts the blocks in use, and zeroes each one that is released. */
class CountedBlocks extends ReusedBlocks {
  used = 0

  constructor(blockBytes: number) {
    super(blockBytes, memory => {
      this.used -= 1
      memory.fill(0)
    })
  }

  override take(bytes: number): Buffer {
    this.used += 1
    return super.take(bytes)
  }
}

async function leader(segmentBytes = ENTRY_BYTES_MAX + 8, blockBytes = 2048) {
  const clock = new FakeClock()
  const blocks = new CountedBlocks(blockBytes)
  const opened = await openFake('/store', {
    platform: { ...createRealPlatform(), clock, blocks, disk: new MemoryDisk().mount() },
    raft: { ...raftOptions(0), segmentBytes },
    scrubBytesPerSecond: 0
  })
  opened.node.lead()
  return { ...opened, clock, blocks }
}

/** A send or a command, with what it was told and what the model expects. */
class Request extends Waiter {
  readonly told: string[] = []
  readonly expected: string[] = []
  readonly messages: readonly MessageInput[]
  readonly commands: readonly Command[]
  readonly offsets: number[] = []
  isProposed = false
  acceptedMs = 0

  constructor(messages: readonly MessageInput[], commands: readonly Command[]) {
    super()
    this.messages = messages
    this.commands = commands
  }

  get messageBytes(): number {
    return sum(this.messages.map(({ body }) => EMPTY_BYTES + body.length))
  }

  get bytes(): number {
    return this.messageBytes + sum(this.commands.map(command => encodeCommand(command).length))
  }

  get isSend(): boolean {
    return this.messages.length > 0
  }

  get waits(): boolean {
    return this.expected.length === 0
  }

  override stored(): void {
    this.told.push('stored')
  }

  override failed(reason: string): void {
    this.told.push(reason)
  }

  storedLate(): void {
    this.told.push('storedLate')
  }
}

class Model {
  readonly all: Request[] = []
  readonly applied: Request[] = []
  readonly #leader: Opened & { clock: FakeClock }
  readonly #random: () => number
  #pending: Request[] = []
  #ends = [0, 0]
  readonly #counts = { putFailed: 0, putRejected: 0, putLatencySumMs: 0 }

  constructor(opened: Opened & { clock: FakeClock }, seed: number) {
    this.#leader = opened
    this.#random = generator(seed)
  }

  async step(): Promise<void> {
    const choice = this.#below(20)
    if (choice < 12) this.#request()
    else if (choice < 14) this.#propose()
    else if (choice < 17) this.commit()
    else if (choice < 19) this.#wait()
    else this.#loseLeadership()
    await new Promise(resolve => setImmediate(resolve))
    this.#check()
  }

  commit(): void {
    const { node, clock } = this.#leader
    this.#propose()
    node.commit()
    for (const request of this.#pending) {
      if (request.isSend && request.waits)
        this.#counts.putLatencySumMs += clock.monotonicMs() - request.acceptedMs
      if (request.waits) request.expected.push('stored')
      else if (request.isSend) request.expected.push('storedLate')
    }
    this.applied.push(...this.#pending.splice(0))
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit)
  }

  #request(): void {
    const { store, clock } = this.#leader
    const messages = Array.from({ length: this.#below(4) }, () =>
      ofSize(EMPTY_BYTES + this.#below(2000), this.#below(2), `${this.all.length} `)
    )
    const hasCommand = messages.length === 0 || this.#below(3) === 0
    const request = new Request(
      messages,
      hasCommand ? [commandOfSize(100 + this.#below(1500))] : []
    )
    const [command] = request.commands
    if (!request.isSend)
      store.execute(command!).then(
        () => request.stored(),
        ({ reason }) => request.failed(reason ?? 'notLeader')
      )
    else {
      const rejection =
        messages.length === 1 && !hasCommand
          ? store.append(messages[0]!, request)
          : store.appendAtomic(messages, request.commands, request)
      deepStrictEqual(rejection, request.bytes > store.appendBytesMax ? 'tooLarge' : null)
      this.#counts.putRejected += Number(rejection !== null)
      if (rejection !== null) return
    }
    for (const { queueId } of messages) request.offsets.push(this.#ends[queueId]!++)
    request.acceptedMs = clock.monotonicMs()
    this.all.push(request)
    this.#pending.push(request)
  }

  #propose(): void {
    this.#leader.node.propose(true)
    for (const request of this.#pending) request.isProposed = true
  }

  /** Lets the usual timeout pass, which is not enough after slow commits. */
  #wait(): void {
    const { store, clock } = this.#leader
    for (let ms = 0; ms < APPEND_TIMEOUT_MS; ms += TIMEOUT_CHECK_MS) {
      clock.advance(TIMEOUT_CHECK_MS)
      for (const request of this.#pending.filter(({ waits }) => waits)) {
        const ageMs = clock.monotonicMs() - request.acceptedMs
        if (ageMs >= store.appendTimeoutMs) this.#fail(request, 'timeout')
      }
    }
  }

  #loseLeadership(): void {
    const { node } = this.#leader
    node.follow()
    node.loseTail()
    node.lead()
    for (const request of this.#pending.splice(0)) {
      if (request.waits)
        this.#fail(request, request.isProposed || !request.isSend ? 'notLeader' : 'notStarted')
      for (const { queueId } of request.messages) this.#ends[queueId]! -= 1
    }
  }

  #fail(request: Request, reason: string): void {
    request.expected.push(reason)
    this.#counts.putFailed += Number(request.isSend)
  }

  #check(): void {
    const { store } = this.#leader
    for (const { told, expected } of this.all) deepStrictEqual(told, expected)
    const sends = this.#pending.filter(({ isSend }) => isSend)
    deepStrictEqual(
      [store.pendingSends, store.pendingBytes],
      [sends.filter(({ waits }) => waits).length, sum(this.#pending.map(({ bytes }) => bytes))]
    )
    const { counters } = store
    const expected = {
      ...this.#counts,
      putMessages: sum(this.applied.map(({ messages }) => messages.length)),
      putBytes: sum(this.applied.map(({ messageBytes }) => messageBytes)),
      appliedCommands: sum(this.applied.map(({ commands }) => commands.length)),
      appliedEntries: this.#leader.log.commitIndex
    }
    deepStrictEqual({ ...counters }, { ...counters, ...expected })
  }
}

for (let seed = 1; seed <= sized(2, 12); seed++)
  t.test(`each request ends once, and is counted and stored as told (seed ${seed})`, async t => {
    const opened = await leader()
    const { store, log } = opened
    // A real log holds the memory of its entries; this one copies them.
    const append = log.append.bind(log)
    log.append = (kind, flags, count, bytes) => {
      opened.blocks.hold(bytes)
      return append(kind, flags, count, bytes)
    }
    const model = new Model(opened, seed)
    for (let step = 0; step < 150; step++) await model.step()
    model.commit()
    for (const request of model.applied)
      for (const [at, { body }] of request.messages.entries()) {
        const position = at === 0 ? request.physicalOffset : request.physicalOffsets[at]!
        const stored = decodeStoredMessage((await store.lookups.messageAt(position))!)
        const told = at === 0 ? request.queueOffset : request.queueOffsets[at]
        deepStrictEqual(
          [stored.body, stored.storeTimestamp, stored.queueOffset, told],
          [body, request.storeTimestamp, request.offsets[at], request.offsets[at]]
        )
      }
    ok(log.entries.every(({ bytes }) => bytes.length <= ENTRY_BYTES_MAX))
    t.ok(new Set(model.all.flatMap(({ told }) => told)).size >= 4, 'most outcomes occurred')
    await store.stop()
  })

t.test('an entry is filled to its last byte, and no further', async t => {
  const { store, node, log, blocks } = await leader(undefined, 64 * 1024)
  const add = {
    m: (bytes: number) => store.append(ofSize(bytes), new Waiter()),
    c: (bytes: number) => store.execute(commandOfSize(bytes)),
    // A message with a send id. The first id of an entry takes 28 bytes, each further one 18.
    i: (bytes: number) =>
      store.append(
        ofSize(bytes),
        Object.assign(new Waiter(), { sendId: { producerId: 1, sequence: 0 } })
      ),
    // A message of 100 bytes with a command.
    a: (bytes: number) => store.appendAtomic([ofSize(100)], [commandOfSize(bytes)], new Waiter())
  }
  // A header has 64 bytes, and the length after the commands of an entry with messages 4.
  for (const [requests, ...sizes] of [
    ['m2000 m2024', 4088],
    ['m2000 m2025', 2064, 2089],
    ['m2000 c2020', 4088],
    ['m2000 c2021', 2064, 2085],
    ['m2000 c1000 m1020', 4088],
    ['m2000 c1000 m1021', 3068, 1085],
    ['m2000 a1920', 4088],
    ['m2000 a1921', 2064, 2089],
    ['m2000 i1992', 4088],
    ['m2000 i1993', 2064, 2089],
    ['i1000 i1000 m1974', 4088],
    ['i1000 i1000 m1975', 2114, 2039],
    ['c2000 c2024', 4088],
    ['c2000 c2025', 2064, 2089],
    ['c100 m100', 164, 164],
    ['m4020 c4020 a3920 m4021 a3921', 4084, 4084, 4088]
  ] as const) {
    const before = log.entries.length
    for (const request of requests.split(' '))
      void add[request[0] as keyof typeof add](Number(request.slice(1)))
    node.commit()
    const found = log.entries.slice(before).map(({ bytes }) => bytes.length)
    t.strictSame(found, sizes, requests)
  }
  await t.rejects(add.c(4021), { name: 'StoreError', reason: 'tooLarge' })
  for (let count = 0; count < 140; count++) {
    add.m(4000)
    node.commit()
  }
  t.equal(blocks.used, 1, 'only the current slab is held')
  await store.stop()
})

t.test('the node is woken once for a new entry', async t => {
  const { store, node } = await leader(1024 ** 3, 64 * 1024)
  const wakes = t.capture(node, 'wake')
  for (const calls of [1, 0, 0]) {
    store.append(ofSize(30_000), new Waiter())
    t.equal(wakes().length, calls)
  }
  node.commit()
  await store.stop()
})

t.test('at most 10 000 commands are pending, whichever way they came', async t => {
  const { store, node } = await leader(1024 ** 3, 1024 * 1024)
  const commands = Array.from({ length: 9999 }, () => putValue(''))
  store.appendAtomic([ofSize(100)], commands, new Waiter())
  t.notOk(store.isFullOfCommands)
  const last = store.execute(putValue(''))
  await t.rejects(store.execute(putValue('')), { name: 'StoreError', reason: 'busy' })
  node.commit()
  await last
  t.notOk(store.isFullOfCommands)
  await store.stop()
})

t.test('a message is rejected exactly beyond the limits of its fields', async t => {
  const { store, node } = await leader(1024 ** 3, 64 * 1024)
  const cases: [Partial<MessageInput>, string | null][] = [
    [{ queueId: 65_535 }, null],
    [{ queueId: 65_536 }, 'illegal'],
    [{ queueId: -1 }, 'illegal'],
    [{ topic: 't'.repeat(255) }, null],
    [{ topic: 't'.repeat(256) }, 'tooLarge'],
    ...['', '.', '..', 'a/b'].map((topic): [object, string] => [{ topic }, 'illegal']),
    [{ properties: Buffer.alloc(32_767, 'p') }, null],
    [{ properties: Buffer.alloc(32_768, 'p') }, 'tooLarge'],
    [{ bornHost: Buffer.alloc(9) }, 'illegal'],
    [{ storeHost: Buffer.alloc(9) }, 'illegal']
  ]
  for (const [fields, rejection] of cases) {
    const input = { ...ofSize(100), ...fields }
    t.equal(store.append(input, new Waiter()), rejection)
    t.equal(store.appendBatch([ofSize(100), input], new Waiter()), rejection)
  }
  node.commit()
  await store.stop()
})

t.test('the timeout is three times the slowest recent commit, from 2.5 s to a minute', async t => {
  const timeout = new CommitTimeout()
  const commit = (checks: number): number => {
    const openedCheck = timeout.checks
    timeout.checks += checks
    timeout.committed({ openedCheck })
    return timeout.ms
  }
  t.strictSame([1, 8, 0, 4000].map(commit), [2500, 6000, 5400, 60_000])
  t.equal(
    Array<number>(11)
      .fill(0)
      .map(commit)
      .findIndex(ms => ms < 60_000),
    10
  )
  const elected = new CommitTimeout()
  for (const [role, ready] of [
    ['follower', false],
    ['leader', false],
    ['leader', false],
    ['leader', true],
    ['leader', true]
  ] as const) {
    elected.checks += 4
    elected.roleChanged({ role, ready })
  }
  t.equal(elected.ms, 6000, 'the time from the election to the first commit counts')
})

t.test('a stop proposes a batch that waits for other senders at once', async t => {
  const { store, node } = await leader()
  for (let count = 0; count < 8; count++) store.append(ofSize(100), new Waiter())
  node.commit()
  const last = new Waiter()
  store.append(ofSize(100), last)
  t.equal(node.propose(false), 0)
  const stopped = store.stop()
  await new Promise(resolve => setImmediate(resolve))
  t.equal(node.propose(false), 1)
  node.commit()
  await stopped
  t.equal(last.result, 'stored')
})

t.test('a recreated topic continues at its old ends, whichever leader creates it', async t => {
  const { store, node } = await leader()
  const put = { type: 'putTopic', topic: newTopic('T', 2) } as const
  const send = (queueId: number): number => {
    const waiter = new Waiter()
    store.append(ofSize(100, queueId), waiter)
    return waiter.queueOffset
  }
  void store.execute(put)
  t.strictSame([0, 0, 1].map(send), [0, 1, 0])
  for (const [isNewLeader, ...offsets] of [
    [false, 2, 1],
    [true, 3, 2]
  ] as const) {
    void store.execute({ type: 'deleteTopic', topic: 'T' })
    if (isNewLeader) {
      node.commit()
      node.follow()
      node.lead()
    }
    void store.execute(put)
    t.strictSame([0, 1].map(send), offsets)
  }
  node.commit()
  await store.stop()
})
