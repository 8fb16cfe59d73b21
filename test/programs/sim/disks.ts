import { findings } from '../../../src/broker/admin/conditions/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { DISK_BYTES } from './availability/host.ts'
import type { SimGroup } from './group.ts'
import { type Machine, SHOWN_DISK_BYTES } from './machine.ts'
import { TOPIC } from './plan.ts'

const FORCE_SHARE = 0.85
/** A majority of the smallest group that a run has. */
const MAJORITY_MIN = 2

/** Disks of different sizes and files of other programs, and what they may cost. */
export class Disks {
  readonly #group: SimGroup
  /** Machines whose disk the log may outgrow. */
  #small: readonly Machine[] = []

  constructor(group: SimGroup) {
    this.#group = group
  }

  /** Gives one to three machines disks that their stores will outgrow soon, once in a run. */
  shrink(random: SeededRandom): readonly Machine[] {
    if (this.#small.length > 0) return []
    const { brokers, plan } = this.#group
    this.#small = random.shuffled([...brokers]).slice(0, random.pick([1, 1, 2, 3, 3]))
    for (const { disk } of this.#small) {
      const spareBytes = random.between(0.2, 2) * plan.segmentBytes
      disk.foreignBytes = 0
      disk.shownBytes = Math.ceil((disk.usedBytes() + spareBytes) / FORCE_SHARE)
    }
    return this.#small
  }

  /**
   * Writes an unrelated file, usually sized so that deleting part of the log would free enough
   * space. Returns false until the store has measured its disk, because the file would count as
   * part of that baseline.
   */
  fill({ disk }: Machine, random: SeededRandom): boolean {
    if (!disk.paths().includes('/store/otherFiles')) return false
    const totalBytes = disk.shownBytes ?? SHOWN_DISK_BYTES
    const overBytes = random.chance(0.8)
      ? random.between(0, 1) * this.#group.plan.segmentBytes
      : (1 - FORCE_SHARE) * totalBytes - Math.min(0.05 * totalBytes, 2 ** 30)
    disk.foreignBytes = Math.ceil(
      Math.max(0, FORCE_SHARE * totalBytes - disk.usedBytes()) + overBytes
    )
    return true
  }

  heal(): void {
    const { brokers, spares, plan } = this.#group
    for (const { disk } of [...brokers, ...spares]) {
      disk.shownBytes = plan.faults.has('backlogs') ? DISK_BYTES : SHOWN_DISK_BYTES
      disk.foreignBytes = 0
    }
  }

  /**
   * Judges the end of a run. `gone`: messages that were acknowledged, not consumed, and are deleted.
   */
  async checker(gone: number): Promise<void> {
    const group = this.#group
    const broker = group.running.get(group.leader()!)!
    const { losses, queues } = broker.store
    // A trim alone deletes nothing: a leader whose own disk fills moves messages ahead of need.
    const isEarly =
      group.plan.reservedMs === null
        ? [...queues.queueIds(TOPIC)].some(queueId => queues.minOffset(TOPIC, queueId) > 0)
        : losses.of('early') !== null
    if (isEarly && this.#small.length < MAJORITY_MIN)
      group.violation(`messages were deleted early, and ${this.#small.length} disks are too small`)
    const names = (await findings(broker)).map(({ condition }) => condition.name)
    const reported = (cause: 'disk' | 'expired' | 'noGroup'): number =>
      losses.of(cause)?.topics.find(({ topic }) => topic === TOPIC)?.messages ?? 0
    const reportedOf =
      reported('noGroup') +
      (names.includes('deletedUnconsumed') ? reported('disk') : 0) +
      (names.includes('expiredUnconsumed') ? reported('expired') : 0)
    if (gone > reportedOf)
      group.violation(
        `${gone} messages are acknowledged, not consumed and gone; the operator knows of ${reportedOf}`
      )
  }
}
