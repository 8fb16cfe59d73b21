#!/bin/sh
# Subject   Alibaba's Node.js client for RocketMQ (ali-ons)
# Versions  3.12.0
# Input     a push consumer whose handler works on offset 3, when a pull gets PULL_OFFSET_MOVED to 0.
#           That response announces a rewind with RocketMQ 5's useServerSideResetOffset
# Expected  the handler then gets 0, 1, 2 and 3
# Seen      it never gets 0, and the consumer commits past it. The client sorts the new messages in
#           front of the running one, and removes the first of that list when the handler returns:
#               handled 3 1 2 3 3, committed 4
# Matters   to an operator who replays a topic: each queue can miss as many messages as were in the
#           handler. Stop the consumer, or disable its group, before a rewind.
# Needs     Node.js 20, npm
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

npm install --silent --no-audit --no-fund ali-ons@3.12.0 >/dev/null

cat >finding.cjs <<'JS'
const { Consumer } = require('ali-ons')
const handled = []
let address, consumer, onRewound
let isMoved = false
const rewound = new Promise(resolve => (onRewound = resolve))

// A stored message of the topic Orders, with the body "x" and no properties.
function stored(offset) {
  const head = Buffer.alloc(88)
  const rest = Buffer.from('x\x06Orders\0\0')
  head.writeInt32BE(head.length + rest.length, 0)
  head.writeUInt32BE(0xdaa320a7, 4)
  head.writeBigInt64BE(BigInt(offset), 20)
  head.writeBigInt64BE(BigInt(offset * 100), 28)
  head.writeInt32BE(1, 84)
  return head.toString('latin1') + rest.toString('latin1')
}

function pulled(code, next, offsets = []) {
  const extFields = { nextBeginOffset: `${next}`, minOffset: '0', maxOffset: '4', suggestWhichBrokerId: '0' }
  return { code, extFields, body: offsets.map(stored).join('') }
}

// A name server and a broker in one, with one queue of four messages.
function respond({ code, extFields: fields }) {
  if (code === 105 && fields.topic !== 'Orders') return { code: 17 }
  if (code === 105) {
    const queueDatas = [{ brokerName: 'a', readQueueNums: 1, writeQueueNums: 1, perm: 6 }]
    const brokerDatas = [{ brokerName: 'a', brokerAddrs: { 0: address } }]
    return { body: JSON.stringify({ queueDatas, brokerDatas }) }
  }
  if (code === 38) return { body: JSON.stringify({ consumerIdList: [consumer.clientId] }) }
  if (code === 14) return { extFields: { offset: '3' } }
  if (code === 15 && Number(fields.commitOffset) === 4) {
    console.log(`handled ${handled.join(' ')}, committed 4`)
    process.exit()
  }
  if (code !== 11) return code === 15 ? null : {}
  if (Number(fields.queueOffset) === 3) return pulled(0, 4, [3])
  if (Number(fields.queueOffset) === 0) return pulled(0, 4, [0, 1, 2, 3])
  if (isMoved) return onRewound(), null
  isMoved = true
  return pulled(21, 0)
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
      socket.write(Buffer.concat([sizes, Buffer.from(header + body, 'latin1')]))
    }
  })
})
server.listen(0, '127.0.0.1', () => {
  address = `127.0.0.1:${server.address().port}`
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  consumer = new Consumer({ nameSrv: address, httpclient: {}, logger, consumerGroup: 'billing' })
  consumer.on('error', () => {}).subscribe('Orders', '*', async ({ queueOffset }) => {
    handled.push(queueOffset)
    await rewound
  })
})
JS
node finding.cjs | tee seen

echo 'handled 3 1 2 3 3, committed 4' | diff - seen && echo "As described."
