import { type Network, type TlsSettings, withClientTls } from '../../platform/index.ts'

/** A network whose new connections to name servers and brokers use TLS if `isOn` is set. */
export class TlsSwitch {
  isOn: boolean
  readonly network: Network

  constructor(network: Network, settings: TlsSettings) {
    this.isOn = settings.connects
    // Use one object per choice, because the network caches certificates by settings object.
    const [on, off] = [true, false].map(connects => ({ ...settings, connects }))
    this.network = withClientTls(network, () => (this.isOn ? on : off)!)
  }
}
