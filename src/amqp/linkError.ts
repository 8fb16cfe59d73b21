/** Rejection of a link or message. */
export class LinkError extends Error {
  /** Symbol for the client, such as `amqp:not-found`. */
  readonly condition: string

  constructor(description: string, options: ErrorOptions & { condition: string }) {
    super(description, options)
    this.condition = options.condition
  }
}
