#!/bin/sh
# Subject   rhea, the AMQP 1.0 library for Node.js
# Versions  3.0.5
# Input     a sender that attaches with an initial-delivery-count of 0, 7 or 1000, and a receiver
#           that then grants 10 credits. AMQP 1.0 (transport, 2.6.7) lets the sender choose any value.
#           rhea has no option for it, so the script sets it on the sender. The receiver is unchanged.
# Expected  the receiver's flow has the sender's count, so the sender has 10 credits
# Seen      the receiver always counts from 0:
#               attach says 0, flow says 0, the sender has 10 credits
#               attach says 7, flow says 0, the sender has 3 credits
#               attach says 1000, flow says 0, the sender has -990 credits
# Matters   to whoever receives with rhea from a peer that does not count from 0: it gets fewer
#           messages than it asked for, or none.
# Needs     Node.js 20, npm
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

npm install --silent --no-audit --no-fund rhea@3.0.5 >/dev/null

cat >finding.cjs <<'JS'
const { once } = require('node:events')
const rhea = require('rhea')
async function main() {
  const receiving = rhea.create_container({ receiver_options: { credit_window: 0 } })
  const server = receiving.listen({ host: '127.0.0.1', port: 0 })
  await once(server, 'listening')
  const connection = rhea.create_container().connect({ host: '127.0.0.1', port: server.address().port })
  for (const count of [0, 7, 1000]) {
    const sender = connection.open_sender('orders')
    sender.local.attach.initial_delivery_count = sender.delivery_count = count
    const { on_flow: onFlow } = sender
    const flowing = new Promise(resolve => {
      sender.on_flow = frame => {
        onFlow.call(sender, frame)
        resolve(frame.performative)
      }
    })
    const [{ receiver }] = await once(receiving, 'receiver_open')
    receiver.add_credit(10)
    const flow = await flowing
    const attached = receiver.remote.attach.initial_delivery_count
    console.log(`attach says ${attached}, flow says ${flow.delivery_count}, the sender has ${sender.credit} credits`)
  }
  connection.close()
  server.close()
}
main()
JS
node finding.cjs | tee seen

cat >expected <<'TEXT'
attach says 0, flow says 0, the sender has 10 credits
attach says 7, flow says 0, the sender has 3 credits
attach says 1000, flow says 0, the sender has -990 credits
TEXT
diff expected seen && echo "As described."
