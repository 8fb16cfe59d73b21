// tier: default
/** Messages of many queues keep their order although one pull of each exceeds the memory. */
import t from 'tap'
import { CatchUp } from '../../src/mqtt/delivery/catchUp.ts'
import { Merge } from '../../src/mqtt/delivery/merge.ts'
import { MESSAGE_BYTES } from '../../src/mqtt/delivery/pulled.ts'
import { Source, type SourceHost } from '../../src/mqtt/delivery/source.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const QUEUES = 8
const EACH = 5
const BYTES = 1_000
const range = (length: number): number[] => Array.from({ length }, (_, n) => n)
const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** Queues whose messages alternate in the log, and memory for `fitting` messages. */
function queues(position: number, fitting: number) {
  const clock = new FakeClock()
  const bytesMax = (): number => fitting * BYTES
  const merge = new Merge(clock, async () => sources, bytesMax)
  const catchUp = new CatchUp<string>(clock, bytesMax)
  const got: number[] = []
  /** Delivered messages that were kept from the first pull of their queue. */
  const kept: number[] = []
  const arrived: SourceHost<string>['arrived'] = ({ queue }, offset, message) => {
    got.push(offset * QUEUES + queue.queueId)
    if (message.topic === 'pull 1') kept.push(got.at(-1)!)
  }
  const host: SourceHost<string> = {
    backend: { closed: false } as never,
    arrived,
    missed(source, offset, message, shouldDeliver) {
      if (shouldDeliver('reader')) arrived(source, offset, message)
    }
  }
  const sources: Source<string>[] = range(QUEUES).map(queueId => {
    const source = new Source({ topic: 'T', brokerName: 'b', queueId }, position, host, {
      merge,
      catchUp
    })
    let pulls = 0
    const pull = (offset: number, count = EACH) => {
      const common = {
        topic: `pull ${++pulls}`,
        after: 'T',
        storeSizeBytes: BYTES - MESSAGE_BYTES,
        detach() {}
      }
      const messages = range(EACH)
        .slice(offset, offset + count)
        .map(at => ({ ...common, queueOffset: at, commitLogOffset: at * QUEUES + queueId }))
      return Promise.resolve({ messages, nextOffset: offset + messages.length } as never)
    }
    source.end = async () => EACH
    source.readOld = (offset, _, count) => pull(offset, count)
    source.readNew = () => (source.position < EACH ? pull(source.position) : new Promise(() => {}))
    return source
  })
  return { sources, catchUp, got, kept }
}

for (const [title, reread] of [
  ['are read again', null],
  ['are pulled again after a failed read', []],
  ['are pulled again if others have their offsets', [{ commitLogOffset: 99, queueOffset: 0 }]]
] as const)
  t.test(`new messages that do not fit ${title}`, async t => {
    const { sources, got, kept } = queues(0, 4 * EACH)
    const last = sources.at(-1)!
    if (reread !== null)
      last.reread = async () => {
        last.reread = Source.prototype.reread
        return reread as never
      }
    for (const source of sources) void source.follow()
    await turn()
    t.equal(got.join(), range(QUEUES * EACH).join())
    t.equal(kept.length, 4 * EACH)
  })

for (const fitting of [0.5, 12])
  t.test(`missed messages are served in rounds with memory for ${fitting}`, async t => {
    const { sources, catchUp, got, kept } = queues(EACH, fitting)
    for (const source of sources) source.continueAt('reader', 0, true)
    catchUp.resume('reader')
    await turn()
    t.equal(got.join(), range(QUEUES * EACH).join())
    t.ok(kept.length <= Math.ceil(fitting))
    t.equal(catchUp.isLate('reader'), false)
  })
