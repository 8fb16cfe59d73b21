export { ProxyServer } from './proxyServer.ts'
export { type ProxySettings, parseProxySettings } from './settings.ts'
