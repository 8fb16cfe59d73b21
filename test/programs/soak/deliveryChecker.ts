/** The value of every message of the workload. */
export interface Payload {
  /** `round/kind/number` */
  readonly id: string
  readonly padding: string
}

/** Totals of one kind of message. */
export interface Counts {
  acknowledged: number
  /** Sends that failed, such as during a fault. Their messages may or may not arrive. */
  failed: number
  lost: number
}

const PADDING = 'x'.repeat(800)

/**
 * Checks that each acknowledged message is received. It keeps only the current round, so that its
 * own memory does not grow.
 */
export class DeliveryChecker {
  readonly counts: Record<string, Counts> = {}
  /** The last reason for which a send of each kind failed. */
  readonly failures: Record<string, string> = {}
  #round = 0
  #number = 0
  readonly #sending = new Set<string>()
  readonly #missing = new Set<string>()
  readonly #received = new Set<string>()

  get acknowledged(): number {
    return Object.values(this.counts).reduce((sum, counts) => sum + counts.acknowledged, 0)
  }

  /** Calls `send` with a new payload, which is expected if it resolves. Never rejects. */
  async send(kind: string, send: (payload: Payload) => Promise<unknown>): Promise<void> {
    const id = `${this.#round}/${kind}/${this.#number++}`
    this.counts[kind] ??= { acknowledged: 0, failed: 0, lost: 0 }
    this.#sending.add(id)
    try {
      await send({ id, padding: PADDING })
    } catch (error) {
      this.counts[kind].failed += 1
      this.failures[kind] = String(error)
      return
    } finally {
      this.#sending.delete(id)
    }
    this.counts[kind].acknowledged += 1
    if (!this.#received.has(id)) this.#missing.add(id)
  }

  receive({ id }: Payload): void {
    this.#received.add(id)
    this.#missing.delete(id)
  }

  /** Returns whether all acknowledged messages have arrived, or those of one kind. */
  isComplete(kind?: string): boolean {
    return ![...this.#missing].some(id => kind === undefined || kindOf(id) === kind)
  }

  /** Describes the sends without a response, and the acknowledged messages that have not arrived. */
  waits(): string[] {
    return [
      ...Array.from(this.#sending, id => `the response to ${id}`),
      ...Array.from(this.#missing, id => `the delivery of ${id}`)
    ]
  }

  /** Ends the round. Returns the ids of its lost messages. */
  endRound(): string[] {
    const lost = [...this.#missing]
    for (const id of lost) this.counts[kindOf(id)]!.lost += 1
    this.#missing.clear()
    this.#received.clear()
    this.#round += 1
    this.#number = 0
    return lost
  }
}

function kindOf(id: string): string {
  return id.split('/')[1]!
}
