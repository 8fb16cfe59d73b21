import type { Failure } from '../../../protocol/index.ts'

export interface KeyMessage {
  /** Position in the log. */
  readonly position: number
  readonly queueId: number
  readonly offset: number
  deliveries: number
  /** The attempt number that the last delivery counts as, once it was released. */
  failures?: number | undefined
  /** Its last failure, if its consumer reported one. */
  failure?: Failure | undefined
}

/** The messages of a key that were delivered but not acknowledged. */
export interface KeyOut {
  /** At least one. In log order, except for resent dead letters, which are appended. */
  readonly messages: KeyMessage[]
  /** Number of leading messages that are still in flight in the last delivery. */
  given: number
  /**
   * `given`: in flight. `paused`: the consumer released them. `held`: the key waits for an
   * operator.
   */
  state: 'given' | 'paused' | 'held'
  /** Wall-clock time of the last delivery, ms. Identifies it in receipt handles. */
  popTime: number
  /** Log time of the last delivery, ms. */
  sinceMs: number
  /** Log time at which its invisible time ends, ms. */
  visibleMs: number
  worker: string
  /** The client's id for the pop, until the client shows that it received the response. */
  attempt?: string | undefined
  /** As in `PoppedBatch`. */
  gateway?: number | undefined
  /**
   * The key was rewound: these messages only block it until their delivery ends. Resent ones are
   * then delivered again.
   */
  isVoid?: true | undefined
}

export interface KeyState {
  /** The key's messages from this position on are awaiting delivery. */
  readonly next: number
  /** Number of those before the cursor. It may be too high after a trim. */
  readonly waiting: number
  /** `waiting` may be too low: the key was rewound, and its messages are not counted yet. */
  readonly isRewound?: true | undefined
  readonly out?: KeyOut | undefined
}
