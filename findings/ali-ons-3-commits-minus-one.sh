#!/bin/sh
# Subject   Alibaba's Node.js client for RocketMQ (ali-ons)
# Versions  3.12.0
# Input     a push consumer with two idle queues, whose offsets at the broker are 0 and 7
# Expected  it commits 0 and 7, as RocketMQ's Java client does
# Seen      it commits -1, which means "no offset", in place of 0:
#               queue 0: told 0, commits -1
#               queue 1: told 7, commits 7
# Matters   to a group that is stopped before a queue has had its first message. It has no offset
#           there, so by default it may start at the queue's end, and skip what was sent meanwhile.
#           Set consumeFromWhere to CONSUME_FROM_FIRST_OFFSET.
# Needs     Node.js 20, npm
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

npm install --silent --no-audit --no-fund ali-ons@3.12.0 >/dev/null

cat >finding.cjs <<'JS'
const { Consumer } = require('ali-ons')
const offsets = [0, 7]
const commits = new Map()
let address, consumer

// A name server and a broker in one. It holds pulls, as for an idle queue.
function respond({ code, extFields: fields }) {
  if (code === 105 && fields.topic !== 'Orders') return { code: 17 }
  if (code === 105) {
    const queueDatas = [{ brokerName: 'a', readQueueNums: 2, writeQueueNums: 2, perm: 6 }]
    const brokerDatas = [{ brokerName: 'a', brokerAddrs: { 0: address } }]
    return { body: JSON.stringify({ queueDatas, brokerDatas }) }
  }
  if (code === 38) return { body: JSON.stringify({ consumerIdList: [consumer.clientId] }) }
  if (code === 14) return { extFields: { offset: String(offsets[fields.queueId]) } }
  if (code === 15) commits.set(Number(fields.queueId), fields.commitOffset)
  if (commits.size < offsets.length) return code === 11 || code === 15 ? null : {}
  offsets.forEach((told, id) => console.log(`queue ${id}: told ${told}, commits ${commits.get(id)}`))
  process.exit()
}

const server = require('node:net').createServer(socket => {
  let input = Buffer.alloc(0)
  socket.on('data', chunk => {
    input = Buffer.concat([input, chunk])
    while (input.length >= 8 && input.length >= 4 + input.readInt32BE(0)) {
      const request = JSON.parse(input.subarray(8, 8 + input.readInt32BE(4)))
      input = input.subarray(4 + input.readInt32BE(0))
      const response = respond(request)
      if (response === null) continue
      const { body = '', ...fields } = response
      const header = JSON.stringify({ code: 0, flag: 1, opaque: request.opaque, ...fields })
      const sizes = Buffer.alloc(8)
      sizes.writeInt32BE(4 + header.length + body.length, 0)
      sizes.writeInt32BE(header.length, 4)
      socket.write(Buffer.concat([sizes, Buffer.from(header + body)]))
    }
  })
})
server.listen(0, '127.0.0.1', () => {
  address = `127.0.0.1:${server.address().port}`
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  consumer = new Consumer({ nameSrv: address, httpclient: {}, logger, consumerGroup: 'billing' })
  consumer.on('error', () => {}).subscribe('Orders', '*', async () => {})
})
JS
node finding.cjs | tee seen

cat >expected <<'TEXT'
queue 0: told 0, commits -1
queue 1: told 7, commits 7
TEXT
diff expected seen && echo "As described."
