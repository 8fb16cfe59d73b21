/**
 * Rejects a `rhea` whose private parts differ from those that the gateway patches or accesses.
 * Another release could otherwise silently lose acknowledgements.
 */
import { hash } from 'node:crypto'
// @ts-expect-error: without types
import Connection from 'rhea/lib/connection.js'
// @ts-expect-error: without types
import frames from 'rhea/lib/frames.js'
// @ts-expect-error: without types
import link from 'rhea/lib/link.js'
// @ts-expect-error: without types
import message from 'rhea/lib/message.js'
// @ts-expect-error: without types
import Session from 'rhea/lib/session.js'
// @ts-expect-error: without types
import terminus from 'rhea/lib/terminus.js'
// @ts-expect-error: without types
import types from 'rhea/lib/types.js'

/** Fingerprints of rhea 3.0.5. docs/internals/dependencies.md explains how to upgrade it. */
const REVIEWED: Readonly<Record<string, string>> = {
  connection: 'a11b3be9',
  session: '03ac06ee',
  incoming: 'fbb27a21',
  outgoing: 'e32629ee',
  deliveries: '0881a6b6',
  state: 'aa61d3c8',
  sender: 'fac64ebe',
  receiver: 'e28c8a83',
  reader: 'bf72f0e6',
  frames: '37377e00',
  message: '7d65ed13',
  terminus: 'c0309fb9'
}

/** Returns a hash of the source of all functions in an object, or of a class with its methods. */
function fingerprint(part: { prototype?: object }): string {
  const members = Object.entries(Object.getOwnPropertyDescriptors(part.prototype ?? part))
  const sources = members.map(([name, { value, get }]) =>
    typeof (get ?? value) === 'function' ? `${name} ${get ?? value}` : name
  )
  return hash('sha256', sources.join('\n')).slice(0, 8)
}

/** Throws an Error that names the parts whose source is not the reviewed one. */
export function checkParts(parts: Readonly<Record<string, object>>): void {
  const changed = Object.entries(parts)
    .filter(([name, part]) => fingerprint(part) !== REVIEWED[name])
    .map(([name, part]) => `${name} (${fingerprint(part)})`)
  if (changed.length > 0)
    throw new Error(
      `The installed rhea differs from 3.0.5 in ${changed.join(', ')}. The AMQP gateway relies on these private parts: install rhea 3.0.5.`
    )
}

/** Checks the installed library. Call it before any of its parts is replaced. */
export function checkLibrary(): void {
  const { incoming, outgoing, state } = new Session({}, 0)
  checkParts({
    connection: Connection,
    session: Session,
    incoming: incoming.constructor,
    outgoing: outgoing.constructor,
    deliveries: outgoing.deliveries.constructor,
    state: state.constructor,
    sender: link.Sender,
    receiver: link.Receiver,
    reader: types.Reader,
    frames,
    message,
    terminus
  })
}
