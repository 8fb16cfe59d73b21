import { type Network, type TlsSettings, withClientTls } from '../../platform/index.ts'

/** A network whose new connections to name servers and brokers use TLS if `isOn` is set. */
export class TlsSwitch {
  isOn: boolean
  readonly network: Network
  /** One object for each choice, because the network caches certificates by settings object. */
  readonly #choices: readonly TlsSettings[]

  constructor(network: Network, settings: TlsSettings) {
    this.isOn = settings.connects
    this.#choices = [false, true].map(connects => ({ ...settings, connects }))
    this.network = withClientTls(network, () => this.settings)
  }

  get settings(): TlsSettings {
    return this.#choices[Number(this.isOn)]!
  }
}
