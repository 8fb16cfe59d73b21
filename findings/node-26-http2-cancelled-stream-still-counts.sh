#!/bin/sh
# Subject   maxConcurrentStreams of a node:http2 server, the base of gRPC servers for Node.js
# Versions  Node.js 24.16.0 and 26.10.0
# Input     a client at the server's stream limit cancels a streaming response, and opens its next
#           stream at once
# Expected  a response: a reset stream is closed, and closed streams do not count toward the limit
#           (RFC 9113, sections 5.1 and 5.1.2)
# Seen      26.10.0 still counts the cancelled stream, and resets the new one with code 11,
#           ENHANCE_YOUR_CALM. After a pause it responds:
#               v24.16.0 at once: code 0
#               v24.16.0 after 300 ms: code 0
#               v26.10.0 at once: code 11
#               v26.10.0 after 300 ms: code 0
# Matters   to gRPC consumers that cancel a long poll and start another. @grpc/grpc-js reports
#           RESOURCE_EXHAUSTED, "Bandwidth exhausted or memory limit exceeded". Keep the limit well
#           above the number of streams that clients use.
# Needs     micromamba
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

cat >finding.cjs <<'JS'
const http2 = require('node:http2')
const pauseMs = Number(process.argv[2])
const server = http2.createServer({ settings: { maxConcurrentStreams: 1 } })
server.on('stream', (stream, headers) => {
  stream.on('error', () => {})
  stream.respond({ ':status': 200 })
  if (headers[':path'] === '/poll') stream.write('first event')
  else stream.end('ok')
})
server.listen(0, '127.0.0.1', () => {
  const client = http2.connect(`http://127.0.0.1:${server.address().port}`)
  const next = () => {
    const stream = client.request({ ':path': '/next' })
    stream.on('error', () => {}).resume()
    stream.on('close', () => {
      const when = pauseMs === 0 ? 'at once' : `after ${pauseMs} ms`
      console.log(`${process.version} ${when}: code ${stream.rstCode}`)
      process.exit()
    })
  }
  const poll = client.request({ ':path': '/poll' })
  poll.once('data', () => {
    poll.close(http2.constants.NGHTTP2_CANCEL)
    if (pauseMs === 0) next()
    else setTimeout(next, pauseMs)
  })
})
JS
for version in 24.16.0 26.10.0; do
  micromamba create -q -y -p "$PWD/$version" --override-channels -c conda-forge "nodejs=$version" >&2
  for pause in 0 300; do "$version/bin/node" finding.cjs "$pause"; done
done | tee seen

cat >expected <<'TEXT'
v24.16.0 at once: code 0
v24.16.0 after 300 ms: code 0
v26.10.0 at once: code 11
v26.10.0 after 300 ms: code 0
TEXT
diff expected seen
