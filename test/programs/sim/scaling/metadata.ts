import { type Admin, ClientError } from '../../../../src/client/index.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { BROKER_PORT } from '../cluster.ts'
import type { SimGroup } from '../group.ts'
import { Waits } from '../waits.ts'

const PREFIX = 'team'
const TEAMS = 4

/**
 * Changes metadata at one group, and expects it at all. A team has a user, a quota and a consumer
 * group, each of which holds the number of the team's last change.
 */
export class Metadata {
  readonly #admin: Admin
  readonly #random: SeededRandom
  readonly #teams = new Map<string, number>()
  #changes = 0

  constructor(admin: Admin, random: SeededRandom) {
    this.#admin = admin
    this.#random = random
  }

  /** Deletes one team, and creates or updates two. The group must have all earlier changes. */
  async change(group: SimGroup): Promise<void> {
    const { auth, quotas, topics } = this.#admin
    const all = Array.from({ length: TEAMS }, (_, n) => PREFIX + n)
    const deleted = this.#random.shuffled([...this.#teams.keys()])[0]
    if (deleted !== undefined) {
      this.#teams.delete(deleted)
      await untilAtLeader(group, `${deleted} is deleted`, async at => {
        if ((await auth.user(at, deleted)) !== null) await auth.deleteUser(at, deleted)
        await topics.deleteGroup(at, deleted, true)
        return []
      })
    }
    for (const username of this.#random.shuffled(all.filter(n => n !== deleted)).slice(0, 2)) {
      const number = ++this.#changes
      this.#teams.set(username, number)
      await untilAtLeader(group, `${username} is changed`, async at => {
        const user = { username, password: `password-${number}`, userType: 'Normal' }
        if ((await auth.user(at, username)) === null) await auth.createUser(at, user)
        else await auth.updateUser(at, user)
        await quotas.set(at, username, { sendMessagesPerSecond: number })
        await topics.putGroup(at, { groupName: username, retryMaxTimes: number })
        return []
      })
    }
  }

  /** Waits until the groups have exactly the expected teams. */
  async converged(groups: readonly SimGroup[]): Promise<void> {
    const { auth, quotas, topics } = this.#admin
    const expected = [...this.#teams].flatMap(([name, number]) =>
      ['password', 'quota', 'retries'].map(kind => `${name} ${kind}-${number}`)
    )
    for (const group of groups)
      await untilAtLeader(group, 'the metadata converges', async at => {
        const found = [
          ...(await auth.users(at)).map(({ username, password }) => `${username} ${password}`),
          ...(await quotas.list(at)).accounts.map(
            ({ account, own }) => `${account} quota-${own.sendMessagesPerSecond}`
          ),
          ...[...(await topics.groups(at))].map(
            ([name, { retryMaxTimes }]) => `${name} retries-${retryMaxTimes}`
          )
        ].filter(line => line.startsWith(PREFIX))
        return [
          ...expected.filter(line => !found.includes(line)).map(line => `lacks ${line}`),
          ...found.filter(line => !expected.includes(line)).map(line => `has ${line}`)
        ]
      })
  }
}

/** Repeats `attempt` with the leader's address until it resolves to no problems. */
function untilAtLeader(
  group: SimGroup,
  what: string,
  attempt: (address: string) => Promise<string[]>
): Promise<void> {
  let problems = ['no leader']
  const holds = async (): Promise<boolean> => {
    const leader = group.leader()
    if (leader === null) return false
    problems = await attempt(`${leader.ip}:${BROKER_PORT}`).catch((error: unknown) => {
      if (!(error instanceof ClientError)) throw error
      return [error.message]
    })
    if (problems.length > 0) await group.scheduler.delay(500)
    return problems.length === 0
  }
  return new Waits(group.scheduler, group.name).until(what, holds, () => problems.join(', '))
}
