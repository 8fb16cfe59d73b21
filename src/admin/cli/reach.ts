/** Lets a command continue with the servers that it reaches, and name the others at its end. */
import {
  type Admin,
  absenceText,
  type BrokerData,
  ClientError,
  groupsIn,
  isMissing
} from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { CommandError } from './errors.ts'

/** The admin client of a running command, for functions that only send requests. */
export interface WithAdmin {
  readonly admin: Admin
  readonly omissions?: Omissions
}

/** A command has left out some servers; the results of the others were shown. */
export class PartialResultError extends CommandError {}

/** The broker groups and servers that a command has left out. */
export class Omissions {
  readonly #texts = new Map<string, string>()
  /** Broker names by address, as far as the command has seen them. */
  readonly #names = new Map<string, string>()
  /** Errors of the servers that did not respond. Each costs the command only one timeout. */
  readonly silent = new Map<string, ClientError>()
  /** The parts that `unlessSilent` has given up. */
  readonly skipped = new Set<string>()

  /** Adds the missing ones among these groups, and returns the others. */
  present(groups: readonly BrokerData[]): BrokerData[] {
    for (const group of groups) {
      if (isMissing(group)) this.add(group.brokerName, absenceText(group))
      this.learn(group)
    }
    return groups.filter(group => !isMissing(group))
  }

  learn({ brokerName, addresses }: BrokerData): void {
    for (const address of addresses.values()) this.#names.set(address, brokerName)
  }

  add(subject: string, text: string): void {
    this.#texts.set(subject, text)
  }

  failed(address: string, error: unknown): void {
    const name = this.#names.get(address)
    const where = `${address} (${reasonOf(error).split('\n')[0]})${name ? ` of ${name}` : ''}`
    const isSilent = isSilence(error) && error.address === address
    if (isSilent) this.silent.set(address, error)
    this.add(address, `${isSilent ? 'no response from' : 'failed at'} ${where}`)
  }

  /** Returns the descriptions, and clears them for the next round. */
  take(): string[] {
    const texts = [...this.#texts.values()]
    this.#texts.clear()
    this.silent.clear()
    this.skipped.clear()
    return texts
  }

  /** @throws PartialResultError if anything was left out. */
  assertNone(): void {
    const texts = this.take()
    if (texts.length > 0) throw new PartialResultError(texts.join('; '))
  }
}

function isSilence(error: unknown): error is ClientError {
  return error instanceof ClientError && ['CONNECTION', 'TIMEOUT'].includes(error.code)
}

type Addresses = AsyncIterable<string> | Iterable<string>

/**
 * Yields the results of `work` at each server, and adds those that fail to the omissions. Throws
 * the first error if all fail, or if the caller is not a command.
 */
export async function* atEach<R>(
  { omissions }: WithAdmin,
  addresses: Addresses,
  work: (address: string) => AsyncIterable<R>
): AsyncGenerator<R> {
  const failures: { address: string; error: unknown }[] = []
  let count = 0
  try {
    for await (const address of addresses) {
      count += 1
      try {
        if (omissions?.silent.has(address)) throw omissions.silent.get(address)
        yield* work(address)
      } catch (error) {
        if (omissions === undefined) throw error
        failures.push({ address, error })
      }
    }
    if (count === 0 || failures.length < count) return
    const { error } = failures[0]!
    const different = failures.splice(0).filter(each => reasonOf(each.error) !== reasonOf(error))
    failures.push(...different)
    throw error
  } finally {
    for (const { address, error } of failures) omissions?.failed(address, error)
  }
}

/** Like `atEach`, for one result from each server. */
export async function fromEach<R>(
  context: WithAdmin,
  addresses: Addresses,
  request: (address: string) => Promise<R>
): Promise<R[]> {
  const results: R[] = []
  const all = atEach(context, addresses, async function* (address) {
    yield await request(address)
  })
  for await (const result of all) results.push(result)
  return results
}

/** Returns the result of the first server that responds, for requests that any can serve. */
export async function fromAny<R>(
  { omissions }: WithAdmin,
  addresses: readonly string[],
  request: (address: string) => Promise<R>
): Promise<R> {
  let failure: Error | undefined
  for (const address of addresses)
    try {
      if (omissions?.silent.has(address)) throw omissions.silent.get(address)
      return await request(address)
    } catch (error) {
      if (!isSilence(error)) throw error
      if (error.address === address) omissions?.silent.set(address, error)
      failure ??= error
    }
  throw failure ?? new CommandError('none of its brokers is registered')
}

/**
 * Yields the results of `work` for one part of a listing, such as a topic or a broker group. If its
 * brokers do not respond, they become omissions, and the part is not tried again.
 */
export async function* unlessSilent<R>(
  { omissions }: Required<WithAdmin>,
  part: string,
  work: () => AsyncIterable<R>
): AsyncGenerator<R> {
  if (omissions.skipped.has(part)) return
  try {
    yield* work()
  } catch (error) {
    if (!isSilence(error)) throw error
    omissions.skipped.add(part)
    omissions.failed(error.address ?? part, error)
  }
}

/**
 * Adds the groups that routes lack to the omissions: those of the topic's clusters, or of all if it
 * is null or has no route. Only a missing group itself knows whether it has the topic.
 */
export async function omitUnrouted(
  { admin, omissions }: Required<WithAdmin>,
  topic: string | null
): Promise<void> {
  const all = groupsIn(await admin.nameServers.membership(), null)
  for (const group of all) omissions.learn(group)
  const { brokers: listed } = await admin.nameServers.clusters()
  const unlisted = all.filter(({ brokerName }) => !listed.has(brokerName))
  if (unlisted.length === 0) return
  const route = topic === null ? null : await admin.route(topic).catch(() => null)
  const relevant = unlisted.filter(
    ({ cluster }) => route?.brokers.some(broker => broker.cluster === cluster) ?? true
  )
  for (const { brokerName } of omissions.present(relevant))
    omissions.add(brokerName, `only some name servers list the broker group ${brokerName}`)
}
