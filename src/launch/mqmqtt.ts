import { MqttGateway, parseMqttSettings } from '../mqtt/index.ts'
import { checkTls, createRealPlatform } from '../platform/index.ts'
import { tlsOfEnvironment } from './startup/environment.ts'
import { runGateway } from './startup/gatewayStart.ts'

await runGateway({
  name: 'mqmqtt',
  protocol: 'MQTT',
  description: 'Gateway for MQTT 3.1.1 and 5 clients.',
  file: 'mqtt.conf',
  parse: parseMqttSettings,
  ports: ['mqttPort', 'mqttTlsPort', 'mqttWebSocketPort'],
  create: async start => {
    const tls = tlsOfEnvironment()
    const tlsOnly = { ...tls, mode: 'enforcing' as const }
    await checkTls(tlsOnly)
    const secure = createRealPlatform(tlsOnly, start.logger).network
    return new MqttGateway({ ...start, secure, tls })
  }
})
