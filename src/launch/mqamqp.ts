import { AmqpGateway, parseAmqpSettings } from '../amqp/index.ts'
import { runGateway } from './startup/gatewayStart.ts'

await runGateway({
  name: 'mqamqp',
  protocol: 'AMQP',
  description: 'Gateway for AMQP 1.0 clients, such as those of JMS.',
  file: 'amqp.conf',
  parse: parseAmqpSettings,
  ports: ['amqpPort'],
  create: async start => new AmqpGateway(start)
})
