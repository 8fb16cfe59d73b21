import type { SendHandle } from 'node:child_process'

/** A child process, or this process towards its parent. */
interface Channel {
  send?(message: object, handle: SendHandle, options: object, callback: () => void): boolean
}

/**
 * Returns a function that sends a message, and a copy of a socket or port. A message without one
 * may overtake those with one, and a dead process loses both.
 *
 * Node.js sends one socket at a time, and then walks all that wait. They wait here instead: 6 000
 * would take 18 million steps.
 */
export function handleSender<Message extends object>(
  channel: Channel
): (message: Message, handle?: object) => void {
  const waiting: [Message, object][] = []
  const send = (message: Message, handle: object | undefined, sent: () => void): void =>
    void channel.send?.(message, handle as SendHandle, { keepOpen: true }, sent)
  const sendFirst = (): void =>
    send(...waiting[0]!, () => {
      waiting.shift()
      if (waiting.length > 0) sendFirst()
    })
  return (message, handle) => {
    if (handle === undefined) send(message, undefined, () => {})
    else if (waiting.push([message, handle]) === 1) sendFirst()
  }
}
