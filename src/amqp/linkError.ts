/** Rejection of a link or message. */
export class LinkError extends Error {
  /** Symbol for the client, such as `amqp:not-found`. */
  readonly condition: string

  constructor(description: string, options: ErrorOptions & { condition: string }) {
    super(description, options)
    this.condition = options.condition
  }
}

export function notFound(description: string): LinkError {
  return new LinkError(description, { condition: 'amqp:not-found' })
}

export function inUseError(description: string): LinkError {
  return new LinkError(description, { condition: 'amqp:resource-locked' })
}
