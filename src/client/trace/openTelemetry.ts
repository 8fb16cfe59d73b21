/**
 * The subset of OpenTelemetry that is used here. Its API stores the application's setup in a global
 * object shared by all copies of version 1, so no package has to be resolved or installed.
 */
const REGISTRY = Symbol.for('opentelemetry.js.api.1')
/**
 * Key of the current span in a context, created the same way as by the API's `createContextKey`.
 */
const SPAN_KEY = Symbol.for('OpenTelemetry Context Key SPAN')
const TRACER = 'ledgermq'
const STATUS_ERROR = 2

export const SpanKind = { producer: 3, consumer: 4 } as const

interface Context {
  getValue(key: symbol): unknown
  setValue(key: symbol, value: unknown): Context
}

interface Span {
  spanContext(): object
  recordException(error: unknown): void
  setStatus(status: { code: number; message: string }): void
  end(): void
}

interface Registry {
  readonly context?: {
    active(): Context
    with<T>(context: Context, run: () => T): T
  }
  readonly propagation?: {
    inject(
      context: Context,
      carrier: Record<string, string>,
      setter: { set(carrier: Record<string, string>, name: string, value: string): void }
    ): void
    extract(
      context: Context,
      carrier: ReadonlyMap<string, string>,
      getter: {
        get(carrier: ReadonlyMap<string, string>, name: string): string | undefined
        keys(carrier: ReadonlyMap<string, string>): string[]
      }
    ): Context
  }
  readonly trace?: {
    getTracer(name: string): {
      startSpan(name: string, options: object, context: Context): Span
    }
  }
}

export interface SpanDescription {
  readonly name: string
  readonly kind: number
  /** By the semantic conventions for messaging. */
  readonly attributes: Readonly<Record<string, string | number>>
  /** Properties of the messages that the work belongs to; empty for a new message. */
  readonly messages: readonly ReadonlyMap<string, string>[]
}

type TracingApi = Required<Registry>

/** Returns the application's OpenTelemetry setup, or null if it does not trace. */
export function openTelemetry(): TracingApi | null {
  const registry = (globalThis as { [REGISTRY]?: Registry })[REGISTRY]
  if (registry === undefined) return null
  const { context, propagation, trace } = registry
  return context === undefined || propagation === undefined || trace === undefined
    ? null
    : { context, propagation, trace }
}

/**
 * Runs work in a span. `headers` propagate the span to another process (`traceparent`). The span of
 * a single message is a child of its producer's span; the span of a batch links to them.
 */
export async function inSpan<T>(
  { context, propagation, trace }: TracingApi,
  { name, kind, attributes, messages }: SpanDescription,
  run: (headers: Record<string, string>) => Promise<T>
): Promise<T> {
  const active = context.active()
  const senders = messages.map(properties => propagation.extract(active, properties, getter))
  const parent = senders.length === 1 ? senders[0]! : active
  const links =
    senders.length < 2
      ? []
      : senders
          .map(sender => sender.getValue(SPAN_KEY) as Span | undefined)
          .filter(span => span !== undefined)
          .map(span => ({ context: span.spanContext() }))
  const span = trace.getTracer(TRACER).startSpan(name, { kind, attributes, links }, parent)
  const inner = parent.setValue(SPAN_KEY, span)
  const headers: Record<string, string> = {}
  propagation.inject(inner, headers, setter)
  try {
    return await context.with(inner, () => run(headers))
  } catch (error) {
    span.recordException(error)
    span.setStatus({ code: STATUS_ERROR, message: String(error) })
    throw error
  } finally {
    span.end()
  }
}

const setter = {
  set(carrier: Record<string, string>, name: string, value: string): void {
    carrier[name] = value
  }
}

const getter = {
  get: (carrier: ReadonlyMap<string, string>, name: string) => carrier.get(name),
  keys: (carrier: ReadonlyMap<string, string>) => [...carrier.keys()]
}
