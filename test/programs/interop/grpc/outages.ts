/** Scenarios in which the cluster of scripts/fast-try.sh fails while all clients keep running. */
import { deepStrictEqual, ok } from 'node:assert'
import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import {
  CLUSTER,
  type Fixture,
  numbered,
  QUIET_MS,
  type Reader,
  received,
  type Scenario
} from './fixture.ts'
import { eventually, TIMEOUT_MS } from './program.ts'

/** How long a client that is known to miss checks is given, ms. A check is due after 6 s. */
const CHECK_MS = 15_000
const OFFSET = Number(process.env['PORT_OFFSET'] ?? 0)
const STATE = OFFSET === 0 ? '/tmp/rmqstore' : `/tmp/rmqstore-${OFFSET}`

const execute = promisify(execFile)
const fastTry = (...words: string[]) => execute('bin/runserver.sh', ['fastTry', ...words])

/** Sends to each reader, also in a lite topic that is not theirs. */
async function sendRound(
  fixture: Fixture,
  readers: readonly Reader[],
  body: string
): Promise<void> {
  for (const { topic, option } of readers) {
    if (option !== '') await fixture.producer.send(topic, `foreign-${body} lite z`)
    await fixture.producer.send(topic, body + option)
  }
}

/** Rejects unless each reader gets all bodies, at least once, and nothing of other lite topics. */
async function checkArrival(readers: readonly Reader[], bodies: readonly string[]): Promise<void> {
  for (const { topic, consumer } of readers) {
    const hasAll = (): boolean => bodies.every(body => consumer.got(body).includes(body))
    await consumer.until(`all messages of ${topic}`, hasAll)
    deepStrictEqual(consumer.got('foreign'), [])
  }
}

async function checkFlow(
  fixture: Fixture,
  readers: readonly Reader[],
  prefix: string
): Promise<void> {
  const bodies = numbered(5, prefix)
  for (const body of bodies) await sendRound(fixture, readers, body)
  await checkArrival(readers, bodies)
}

/** No send may fail. `kill` is what follows that word in the command. */
const failover = (title: string, ...kill: string[]): Scenario => ({
  title,
  steps: [() => fastTry('kill', ...kill)],
  async run(fixture, step) {
    const readers = await fixture.allStanding()
    const bodies: string[] = []
    let roundsLeft = Number.POSITIVE_INFINITY
    const killed = step().finally(() => {
      roundsLeft = 3
    })
    while (roundsLeft-- > 0) {
      bodies.push(`${kill.join('-')}${bodies.length}`)
      await sendRound(fixture, readers, bodies.at(-1)!)
    }
    await killed
    await checkArrival(readers, bodies)
  }
})

export const OUTAGES: readonly Scenario[] = [
  failover('the leader is killed', 'leader'),
  failover("the leader's machine is lost", 'machine', 'leader'),
  {
    title: 'the proxy is killed and restarts',
    steps: [() => fastTry('kill', 'proxy').then(() => fastTry('start', 'proxy'))],
    async run(fixture, step) {
      const readers = await fixture.allStanding()
      await step()
      for (const reader of readers) await fixture.greet(reader)
      await checkFlow(fixture, readers, 'restarted')
    }
  },
  {
    title: 'an open transaction is checked after that restart',
    async run(fixture) {
      const { topic, consumer } = await fixture.transactions()
      const fault = fixture.language.excuses?.missesChecks
      await fixture.producer.send(topic, 'open end check')
      const isMissed =
        fault !== undefined && !(await eventually(() => consumer.got('open').length > 0, CHECK_MS))
      const other = isMissed ? await fixture.startProducer() : null
      deepStrictEqual(await received(consumer, 'open', 1), ['open'])
      await other?.end()
      return isMissed ? { fault } : 'pass'
    }
  },
  {
    // Last, because it leaves a group of one member.
    title: 'the group is restored from an older backup',
    steps: [
      ({ nameServers }) =>
        execute('bin/mqadmin', [
          'backup',
          '-n',
          nameServers,
          '-c',
          CLUSTER,
          '-d',
          `${STATE}/backups`
        ]),
      async () => {
        // One of them is down already.
        await Promise.allSettled(['n0', 'n1', 'n2'].map(id => fastTry('kill', 'machine', id)))
        await rm(`${STATE}/node00`, { recursive: true })
        const files = ['-d', `${STATE}/backups`, '-c', `${STATE}/conf/broker-n0.conf`]
        await execute('bin/mqadmin', ['restore', ...files, '-y'])
        await fastTry('start', 'n0')
      }
    ],
    async run(fixture, step) {
      const readers = await fixture.allStanding()
      await step()
      // The consumers get ahead of the backup.
      await checkFlow(fixture, readers, 'lost')
      await step()
      // The first new messages are the ones that a consumer could skip.
      const { topic, option } = readers[0]!
      const endMs = performance.now() + TIMEOUT_MS
      while ((await fixture.producer.trySend(topic, `first${option}`)) !== null) {
        ok(performance.now() < endMs, 'sends resume')
        await pause(QUIET_MS)
      }
      await checkFlow(fixture, readers, 'restored')
      await checkArrival(readers.slice(0, 1), ['first'])
    }
  }
]
