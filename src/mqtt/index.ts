export { MqttGateway } from './gateway.ts'
export { parseMqttSettings } from './settings.ts'
