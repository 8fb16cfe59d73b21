import { readdirSync, readFileSync } from 'node:fs'
import { decodeCommand, FrameReader, type RemotingCommand } from '../../../src/protocol/index.ts'

const RECORDED = 'test/vectors/remoting'
const EXCHANGES_PER_CODE = 6

type Recorded = { readonly frame?: string } | null | undefined

/** Returns frames that RocketMQ's clients and servers have exchanged, a few for each code. */
export function recordedExchanges(): { request: Buffer; response: Buffer | null }[] {
  const frameOf = (recorded: Recorded): Buffer | null =>
    recorded?.frame === undefined ? null : Buffer.from(recorded.frame, 'base64')
  return readdirSync(RECORDED)
    .sort()
    .flatMap(file => {
      const text = readFileSync(`${RECORDED}/${file}`, 'utf8')
      const exchanges = JSON.parse(text) as { request: Recorded; response: Recorded }[]
      return exchanges.slice(0, EXCHANGES_PER_CODE)
    })
    .map(({ request, response }) => ({ request: frameOf(request)!, response: frameOf(response) }))
}

/** Decodes a complete frame. */
export function commandIn(frame: Buffer): RemotingCommand {
  const reader = new FrameReader()
  reader.push(Buffer.from(frame))
  return decodeCommand(reader.next()!)
}
