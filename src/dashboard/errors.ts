import { isRejection } from '../client/index.ts'
import { ResponseCode } from '../protocol/index.ts'
import { type Text, translator } from './texts/texts.ts'

/** A rejection that is shown in the viewer's language. The message is English. */
export class TextError extends Error {
  override readonly name: string = 'TextError'
  readonly text: Text
  readonly values: readonly (string | number)[]

  constructor(text: Text, values: readonly (string | number)[] = []) {
    super(translator('en')(text, ...values))
    this.text = text
    this.values = values
  }
}

/** A named object does not exist: 404. */
export class NotFoundError extends TextError {
  override readonly name = 'NotFoundError'
}

/** A value that the viewer can correct in the form of an action. */
export class InputError extends TextError {
  override readonly name = 'InputError'
}

/** Too many requests are already waiting: 429. */
export class BusyError extends TextError {
  override readonly name = 'BusyError'
}

/** Returns whether a server's denial has caused the error: 403. */
export function isDenial(error: unknown): boolean {
  if (isRejection(error, ResponseCode.NO_PERMISSION)) return true
  return error instanceof Error && isDenial(error.cause)
}
