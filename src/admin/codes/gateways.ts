import type { LogCodes } from './logCode.ts'

/** LMQ6xxx: the gRPC proxy and the MQTT and AMQP gateways. */
export const gatewaysCodes: LogCodes = {
  LMQ6301: {
    level: 'warn',
    summary: "The AMQP gateway could not attach a client's producer or consumer link.",
    remedy:
      'The client receives `amqp:internal-error`. Read `reason`, and check that the brokers are reachable and have a leader.'
  },
  LMQ6302: {
    level: 'warn',
    summary: 'The AMQP gateway could not process a transaction request and closed the connection.',
    remedy:
      'The client must reconnect and repeat the transaction. Read `reason`, and check the brokers if it recurs.'
  },
  LMQ6303: {
    level: 'warn',
    summary:
      'The AMQP gateway could not process a notice or read a message that another gateway handed over.',
    remedy:
      'The messages are redelivered after their invisible time. If it recurs, read `reason` and check the brokers.'
  },
  LMQ6304: {
    level: 'warn',
    summary:
      'A client connected to the AMQP port with another protocol, such as AMQP 0-9-1, STOMP or MQTT.',
    remedy: 'Use an AMQP 1.0 client, or point the client at the right port.'
  },
  LMQ6305: {
    level: 'warn',
    summary:
      'The AMQP gateway could not delete a non-durable shared subscription after its last consumer left.',
    remedy:
      'No action is needed: its next consumer deletes the group first. Check the brokers if it recurs.'
  },
  LMQ6306: {
    level: 'warn',
    summary:
      'The consumer group of an ended shared subscription could not be deleted on all brokers.',
    remedy:
      'New consumers may receive messages from before they subscribed. Check that all broker groups are reachable.'
  },
  LMQ6101: {
    level: 'warn',
    summary:
      "A consumer's selector is stalled because the buffer is full of messages that no selector matches.",
    remedy: 'Add a consumer for those messages, or widen the selector.'
  },
  LMQ6001: {
    level: 'warn',
    summary: 'The proxy could not register a gRPC client with the brokers.',
    remedy: 'The next heartbeat retries. If this persists, check the name servers and brokers.'
  },
  LMQ6002: {
    level: 'warn',
    summary: 'The proxy could not end the lite subscriptions of a terminated client.',
    remedy: 'No action is needed: they expire after three minutes.'
  },
  LMQ6003: {
    level: 'warn',
    summary:
      'The proxy authorizes clients without authenticating them, so they can claim to be any user.',
    remedy: 'Set `authenticationEnabled` to true.'
  },
  LMQ6004: {
    level: 'warn',
    summary: "The proxy's remoting port could not be opened; only gRPC clients are served.",
    remedy: 'Free the port or change `remotingListenPort`, and restart the proxy.'
  },
  LMQ6005: {
    level: 'warn',
    summary: "The proxy could not acknowledge messages that the group's filter excludes.",
    remedy: 'No action is needed unless it recurs: they are redelivered and filtered again.'
  },
  LMQ6006: {
    level: 'warn',
    summary: 'The proxy could not dead-letter a message, and delivers it to the consumer again.',
    remedy: 'Read `reason`, and check the brokers if it recurs.'
  },
  LMQ6007: {
    level: 'warn',
    summary: 'The proxy could not release a message that its client never received.',
    remedy: 'No action is needed: it is redelivered when its invisible time expires.'
  },
  LMQ6008: {
    level: 'warn',
    summary: 'The proxy could not release a message that a consumer no longer holds.',
    remedy: 'No action is needed: it is redelivered when its invisible time expires.'
  },
  LMQ6009: {
    level: 'warn',
    summary: 'A gRPC call failed with a server error.',
    remedy:
      'Read `reason`. No action is needed during a leader change; otherwise check the brokers and name servers.'
  }
}
