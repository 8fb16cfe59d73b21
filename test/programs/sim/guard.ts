import { realClock } from '../../../src/platform/real/realClock.ts'

/**
 * During a run nothing may reach the real clock, timers or chance: who does is named, once. The simulator itself has
 * taken what it needs before.
 */
export function guardGlobals(reached: (what: string) => void): () => void {
  const undo: (() => void)[] = []
  const reject = (target: object, name: string, what: string): void => {
    const before = Object.getOwnPropertyDescriptor(target, name)
    if (before === undefined) return
    Object.defineProperty(target, name, {
      configurable: true,
      writable: true,
      enumerable: before.enumerable ?? false,
      value: () => {
        // rhea sets timers for idle connections, and uses the time only to mark closed links.
        if (what === 'setTimeout' && isCalledBy('rhea')) return { refresh() {} }
        if (what === 'Date.now' && isCalledBy('rhea')) return -1
        const error = new Error(`${what} was reached`)
        reached(error.stack ?? error.message)
        throw error
      }
    })
    undo.push(() => Object.defineProperty(target, name, before))
  }
  for (const name of ['setTimeout', 'setInterval', 'setImmediate']) reject(globalThis, name, name)
  // It keeps the functions that it found at load.
  for (const name of Object.keys(realClock)) reject(realClock, name, `realClock.${name}`)
  reject(Date, 'now', 'Date.now')
  reject(Math, 'random', 'Math.random')
  reject(performance, 'now', 'performance.now')
  reject(globalThis.crypto, 'getRandomValues', 'crypto.getRandomValues')
  reject(globalThis.crypto, 'randomUUID', 'crypto.randomUUID')
  const RealWeakRef = WeakRef
  Object.assign(globalThis, {
    // The garbage collector must not decide whether a cache has a message.
    WeakRef: class {
      readonly deref: () => object
      constructor(target: object) {
        this.deref = () => target
      }
    }
  })
  undo.push(() => Object.assign(globalThis, { WeakRef: RealWeakRef }))
  const RealDate = Date
  globalThis.Date = new Proxy(RealDate, {
    construct(target, values, newTarget) {
      // croner reads the clock even when it is given a time, and then ignores what it has read.
      if (values.length === 0 && isCalledBy('croner')) return new RealDate(0)
      if (values.length === 0) {
        const error = new Error('new Date() was reached')
        reached(error.stack ?? error.message)
        throw error
      }
      return Reflect.construct(target, values, newTarget) as object
    }
  })
  undo.push(() => {
    globalThis.Date = RealDate
  })
  return () => {
    for (const restore of undo.reverse()) restore()
  }
}

function isCalledBy(library: string): boolean {
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = 3
  const { stack = '' } = new Error('a probe of the stack')
  Error.stackTraceLimit = limit
  return stack.includes(`/${library}/`)
}
