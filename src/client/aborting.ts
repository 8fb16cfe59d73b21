import { badArgument, ClientError } from './errors.ts'

/** Returns the error for a signal that fired: TIMEOUT for `AbortSignal.timeout`, else ABORTED. */
export function abortError(signal: AbortSignal): ClientError {
  const cause: unknown = signal.reason
  if (cause instanceof ClientError) return cause
  const isTimeout = cause instanceof Error && cause.name === 'TimeoutError'
  return isTimeout
    ? new ClientError('TIMEOUT', 'the signal timed out', { cause })
    : new ClientError('ABORTED', 'the signal was aborted', { cause })
}

/** Throws if the signal has already fired, or BAD_ARGUMENT if it is not an AbortSignal. */
export function checkSignal(signal: AbortSignal | undefined): void {
  if (signal === undefined) return
  if (!(signal instanceof AbortSignal)) throw badArgument('signal must be an AbortSignal')
  if (signal.aborted) throw abortError(signal)
}

/** Callbacks of each signal that has our listener. */
const callbacksOf = new WeakMap<AbortSignal, Set<() => void>>()

function aborted({ target }: Event): void {
  for (const callback of callbacksOf.get(target as AbortSignal) ?? []) callback()
}

/**
 * Calls back when the signal fires. Returns a function that unsubscribes. All callbacks share one
 * listener, because Node.js warns above ten listeners and scans the list for each new one.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => {}
  const callbacks = callbacksOf.get(signal) ?? new Set()
  callbacksOf.set(signal, callbacks)
  if (callbacks.size === 0) signal.addEventListener('abort', aborted)
  callbacks.add(callback)
  return () => {
    callbacks.delete(callback)
    if (callbacks.size === 0) signal.removeEventListener('abort', aborted)
  }
}

/** Settles like `work`, or rejects as soon as the signal fires. `work` is not cancelled. */
export async function abortable<T>(signal: AbortSignal | undefined, work: Promise<T>): Promise<T> {
  if (signal === undefined) return work
  let unsubscribe = (): void => {}
  const stopped = new Promise<never>((_, reject) => {
    unsubscribe = onAbort(signal, () => reject(abortError(signal)))
  })
  try {
    return await Promise.race([work, stopped])
  } finally {
    unsubscribe()
  }
}
