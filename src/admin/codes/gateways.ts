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
  },
  LMQ6030: {
    level: 'warn',
    summary: 'The account of a proxy, gateway or console is missing, wrong, or no super user.',
    remedy: 'Correct the `settings`, and restart it.'
  },
  LMQ6102: {
    level: 'warn',
    summary:
      'A gateway could not write its heartbeat, read those of its peers, or finish a takeover.',
    remedy:
      "Check the logged reason, and that the gateways' home broker group has a leader. The gateway retries."
  },
  LMQ6103: {
    level: 'error',
    summary:
      'Other gateways declared this one dead and took over its sessions, or the log with the sessions has forked. Its clients are disconnected.',
    remedy:
      'Unless a broker group has forked, check this gateway for long pauses or a network partition. It continues under a new name.'
  },
  LMQ6104: {
    level: 'warn',
    summary: 'Another gateway has stopped or died, and this one is taking over its sessions.',
    remedy:
      'No action is needed after a planned stop. Otherwise check why the other gateway failed.'
  },
  LMQ6105: {
    level: 'warn',
    summary:
      'A gateway dead-lettered a message that its consumer rejected or that failed too often.',
    remedy: 'Fix the consumer, then resend it with mqadmin resendDeadLetters.'
  },
  LMQ6106: {
    level: 'warn',
    summary: 'A gateway could not poll the name servers for topics that do not exist yet.',
    remedy: 'Check that a name server is running and reachable.'
  },
  LMQ6107: {
    level: 'warn',
    summary: 'A gateway could not fetch the route of a topic that a client subscribes to.',
    remedy: 'Check that a name server is running and reachable.'
  },
  LMQ6108: {
    level: 'warn',
    summary: 'A gateway could not start reading the queues of a topic.',
    remedy:
      "Check that the topic's broker groups have leaders and that the gateway's account may read it."
  },
  LMQ6109: {
    level: 'error',
    summary: "A gateway failed while confirming or rejecting a client's message.",
    remedy: 'Report the logged error as a bug. The client may send the message again.'
  },
  LMQ6110: {
    level: 'warn',
    summary: "Brokers reject messages that a gateway's clients publish.",
    remedy:
      'Check the logged topic and reason, such as a missing topic, a permission or the message size.'
  },
  LMQ6111: {
    level: 'warn',
    summary: "A gateway's requests to a broker group fail. It retries, and its publishers wait.",
    remedy: 'Check that the broker group has a reachable leader with free disk space.'
  },
  LMQ6112: {
    level: 'warn',
    summary: 'A starting gateway cannot reach a name server yet.',
    remedy:
      'No action is needed during a cluster start. Otherwise check namesrvAddr and that a name server is running.'
  },
  LMQ6113: {
    level: 'warn',
    summary: "A starting gateway is waiting for the broker group that stores the gateways' state.",
    remedy: 'Start the logged broker group, and check that it has a leader.'
  },
  LMQ6114: {
    level: 'warn',
    summary:
      'The MQTT sessions or durable JMS subscriptions of a user, or of an address without accounts, take as much as remains free. Its new ones and its wills are rejected.',
    remedy:
      "End the logged owner's unused sessions or subscriptions, or let sessions expire with `sessionExpiryMaxSeconds`."
  },
  LMQ6120: {
    level: 'warn',
    summary:
      'A gateway closed a connection that stalled in a large message while others waited for its memory.',
    remedy: 'The client reconnects. If this recurs, give the gateway more memory.'
  },
  LMQ6130: {
    level: 'warn',
    summary:
      'A proxy, gateway or console with access control serves no clients, because it cannot determine its cluster.',
    remedy:
      "Set `rocketMQClusterName` in its file, or `rocketmq.config.clusterName` in the console's. Otherwise check that its cluster is running and accepts the server's account."
  },
  LMQ6201: {
    level: 'warn',
    summary: 'Handling an MQTT packet failed, and the connection was closed.',
    remedy: 'Check the logged reason, usually an unreachable broker. The client can reconnect.'
  },
  LMQ6202: {
    level: 'warn',
    summary: 'A notice between MQTT gateways had a wrong signature, was too old, or was a replay.',
    remedy: 'Check that all gateways use the same account and that their clocks are synchronized.'
  },
  LMQ6203: {
    level: 'warn',
    summary:
      'An MQTT client published a message that is invalid, has an unsupported topic, or is not authorized.',
    remedy: 'Check the logged client, topic and reason. Fix the client or grant the permission.'
  },
  LMQ6204: {
    level: 'error',
    summary: "An MQTT gateway already reads 10 000 RocketMQ topics, or an account's share of them.",
    remedy: 'Use fewer distinct first topic levels, or avoid filters that begin with a wildcard.'
  },
  LMQ6205: {
    level: 'warn',
    summary:
      'An MQTT gateway could not list the topics, so wildcard subscribers may not receive messages from new ones yet.',
    remedy: 'Check that a name server is running and reachable.'
  },
  LMQ6206: {
    level: 'error',
    summary: 'An MQTT session was too large to store, and was ended.',
    remedy:
      "Reduce the number or length of the client's subscriptions. The client starts a new session when it reconnects."
  },
  LMQ6207: {
    level: 'error',
    summary:
      'An MQTT gateway failed while delivering a message, so subscribers may have missed it.',
    remedy: 'Report the logged error as a bug.'
  },
  LMQ6208: {
    level: 'warn',
    summary:
      'An MQTT subscription was rejected because its filter is unsupported or forbidden, it is not authorized, or a quota was exceeded.',
    remedy: 'Check the logged client, filter and reason code.'
  }
}
