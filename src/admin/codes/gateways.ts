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
  }
}
