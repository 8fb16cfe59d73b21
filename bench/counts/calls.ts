import { Session } from 'node:inspector'

const BROKERS = new URL('../../src/', import.meta.url).href
/** The bundle has its own copy of the modules that the client shares with the brokers. */
export const CLIENT = new URL('../../client/', import.meta.url).href

/** Counts function calls with V8's precise coverage. Create it before the counted code is loaded. */
export class CallCounter {
  readonly #session = new Session()

  constructor() {
    this.#session.connect()
    this.#session.post('Profiler.enable')
    this.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false })
  }

  /** Returns the calls since the last `take`. */
  take(): { brokerCalls: number; clientCalls: number } {
    const calls = { brokerCalls: 0, clientCalls: 0 }
    // A session of the same thread calls back synchronously.
    this.#session.post('Profiler.takePreciseCoverage', (error, coverage) => {
      if (error !== null) throw error
      for (const { url, functions } of coverage.result) {
        const count = functions.reduce((sum, { ranges }) => sum + ranges[0]!.count, 0)
        if (url.startsWith(BROKERS)) calls.brokerCalls += count
        else if (url.startsWith(CLIENT)) calls.clientCalls += count
      }
    })
    return calls
  }
}
