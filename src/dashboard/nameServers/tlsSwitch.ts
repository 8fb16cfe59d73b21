import type { Network, TlsSettings } from '../../platform/index.ts'

/** A network whose new connections to name servers and brokers use TLS if `isOn` is set. */
export class TlsSwitch {
  isOn: boolean
  readonly network: Network

  constructor(network: Network, settings: TlsSettings) {
    this.isOn = settings.connects
    // Use one object per choice, because the network caches certificates by settings object.
    const [on, off] = [true, false].map(connects => ({ ...settings, connects }))
    this.network = {
      listen: (options, onConnection) => network.listen(options, onConnection),
      connect: options =>
        network.connect(
          options.tls === true ? { ...options, tls: (this.isOn ? on : off)! } : options
        ),
      hostAddresses: () => network.hostAddresses(),
      addressOf: host => network.addressOf(host)
    }
  }
}
