import { nearestName } from '../../protocol/index.ts'
import { badArgument } from '../errors.ts'
import { checkOptions } from '../options.ts'

/** The compiler ensures that no option is missing. All work, but only `true` ones are suggested. */
export type Names<Options> = Readonly<Record<keyof Options, true | 'internal'>>

/** Option names of other libraries, and short forms. */
const ALIASES: Readonly<Record<string, string>> = {
  brokers: 'nameServers',
  servers: 'nameServers',
  address: 'nameServers',
  groupId: 'group',
  fromBeginning: 'consumeFrom',
  attempts: 'retries',
  maxReconsumeTimes: 'retries',
  key: 'shardingKey',
  headers: 'properties',
  tag: 'tags',
  tags: 'tag',
  delay: 'delayMs',
  limiter: 'ratePerSecond',
  jobId: 'deduplicationKey',
  deduplication: 'deduplicationKey',
  msgID: 'deduplicationKey',
  tz: 'timeZone',
  debounce: 'debounceMs',
  partitions: 'queues',
  data: 'value',
  answers: 'replySchema',
  timeout: 'timeoutMs'
}

/**
 * Throws BAD_ARGUMENT for an option that `call` does not have. Checks plain objects only, because
 * others may contain more than options.
 */
export function checkKnown(
  call: string,
  known: Readonly<Record<string, unknown>>,
  options: object
): void {
  checkOptions(options)
  for (const name in options) {
    if (known[name] === true || typeof known[name] === 'string') continue
    if ((options as Record<string, unknown>)[name] === undefined) continue
    const prototype = Object.getPrototypeOf(options)
    // In every realm, the prototype of a plain object has no prototype itself.
    if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return
    throw unknownOption(call, name, known)
  }
}

function unknownOption(
  call: string,
  name: string,
  known: Readonly<Record<string, unknown>>
): Error {
  const alias = Object.hasOwn(ALIASES, name) ? ALIASES[name]! : ''
  const names = Object.keys(known).filter(each => known[each] === true)
  const near = names.includes(alias) ? alias : nearestName(name, names)
  const advice = near === null ? `its options are ${names.join(', ')}` : `use ${near}`
  return badArgument(`${call} has no option ${name}: ${advice}`)
}
