/** The clients that run.sh builds, and what is known about them. */

export interface Language {
  readonly name: string
  readonly version: string
  /** Features that the client does not have. */
  readonly lacks?: readonly ('push' | 'priority' | 'lite')[]
  /** Its own faults that scenarios meet. They are reported only if a run shows them. */
  readonly excuses?: { readonly overtakes?: string; readonly missesChecks?: string }
  /** Its other faults, most of which have a script in `findings`. */
  readonly faults: readonly string[]
}

export const LANGUAGES: Readonly<Record<string, Language>> = {
  java: {
    name: 'Java',
    version: '5.2.2',
    faults: ['Version 5.1.0 cannot read `PRIORITY` topics.']
  },
  go: {
    name: 'Go',
    version: '5.1.4',
    excuses: {
      overtakes:
        'A push consumer continues with the next ordered message while a failed one waits for its retry. Use `order.by=KEY` with `key.max.inflight=1`.',
      missesChecks:
        "After a proxy's restart, a producer gets no transaction checks for up to five minutes. Its transactions wait, or another producer of the topic is checked."
    },
    faults: [
      '`Receive` returns an error if there is no message.',
      '`Ack` reports success even if the proxy rejects it.'
    ]
  },
  python: {
    name: 'Python',
    version: '5.1.2',
    faults: [
      'The delivery time is set in seconds.',
      '`ack_async` returns no future, and raises an error in a thread without an event loop. Use `ack`.',
      '`subscribe_lite` takes effect up to 30 s late for a name of more than one character, and subscribes to each character meanwhile.',
      "A push consumer picks up changes to its group's retry policy only when it restarts.",
      'In an ordered group, `delivery_attempt` stays 1.'
    ]
  },
  nodejs: {
    name: 'Node.js',
    version: '1.0.8',
    faults: [
      'It supports no list of retry delays. Ordered and lite consumers get doubling delays that are never shorter than the list: 3.75 s, 7.5 s, 15 s and so on by default.',
      'It goes on reading an exclusive lite topic that it has lost.',
      'A process that had a push consumer needs `process.exit()`.',
      'Priorities start at 1.'
    ]
  },
  rust: {
    name: 'Rust',
    version: '5.0.0',
    lacks: ['push', 'priority', 'lite'],
    excuses: {
      missesChecks:
        "After a proxy's restart, a producer gets no transaction checks until it restarts too. Another producer of the topic must be connected within eleven minutes."
    },
    faults: [
      'It builds only if your `Cargo.toml` also has `time = { version = "0.3", features = ["local-offset"] }`.',
      'Its `long_polling_timeout` is also the deadline of the call, so it must exceed 5 s.',
      'It never renews its routes. The proxy reads added broker groups for it.'
    ]
  }
}
