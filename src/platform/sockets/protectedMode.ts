import type { Logger } from '../logger.ts'
import { LogThrottle } from '../logging/logOnce.ts'
import type { Platform } from '../platform.ts'
import { hasLoadBalancers } from './connectionsByAddress.ts'
import { isLoopback, OwnMachine } from './ownMachine.ts'

const LOG_PERIOD_MS = 60_000
/** As a destination, these mean the own machine too. */
const WILDCARDS = ['', '0.0.0.0', '::', '[::]']

let isProtectedModeOff = false

/**
 * Lets the servers of this process serve other machines regardless of their files, for an
 * environment that decides about access itself, such as a container's network.
 */
export function disableProtectedMode(): void {
  isProtectedModeOff = true
}

/** The settings of a server that decide whether it serves other machines. */
export interface Exposure {
  /** Whether clients must prove an account. */
  readonly hasAccounts: boolean
  /** The address to listen on, if the operator has set one; otherwise empty. */
  readonly bindAddress: string
  /**
   * The other hosts that the operator has named, with or without a port: advertised addresses,
   * peers and name servers. Defaults do not belong here.
   */
  readonly hosts: readonly string[]
}

/**
 * Decides who may connect to a server. One without accounts trusts everybody who reaches it, so it
 * serves other machines only if its configuration shows that it is meant for a network.
 */
function servesOtherMachines({ hasAccounts, bindAddress, hosts }: Exposure): boolean {
  if (hasAccounts || isProtectedModeOff || hasLoadBalancers()) return true
  if (bindAddress !== '' && !isLoopback(bindAddress)) return true
  return hosts.some(text => {
    const spellings = [text.trim(), text.trim().replace(/:\d+$/, '')]
    return !spellings.some(host => isLoopback(host) || WILDCARDS.includes(host))
  })
}

export interface ProtectedModeOptions {
  readonly platform: Pick<Platform, 'clock' | 'network'>
  readonly logger: Logger
  /** The kind of server, such as `broker`. */
  readonly server: string
  /** The line of its configuration file that makes it serve other machines. */
  readonly openingLine: string
  /** Called again for each client that it has excluded, because settings can change at run time. */
  readonly exposure: () => Exposure
}

/** Applies `servesOtherMachines` to the connections at all ports of one server. */
export class ProtectedMode {
  readonly #options: ProtectedModeOptions
  readonly #ownMachine: OwnMachine
  readonly #logged: LogThrottle
  /** Stays true until a restart, because connected clients would keep their access anyway. */
  #servesOthers: boolean = false

  constructor(options: ProtectedModeOptions) {
    this.#options = options
    this.#ownMachine = new OwnMachine(options.platform)
    this.#logged = new LogThrottle(options.platform.clock, LOG_PERIOD_MS)
  }

  /** Returns the error for a client at this IP address, and logs it; null if it may connect. */
  rejection(address: string): string | null {
    const { server, openingLine, exposure, logger } = this.#options
    if (this.#servesOthers || this.#ownMachine.has(address)) return null
    this.#servesOthers = servesOtherMachines(exposure())
    if (this.#servesOthers) return null
    const reason = `This ${server} has no accounts, so it serves only its own machine (protected mode). To serve other machines, add the line ${openingLine} to its configuration file, and restart it.`
    if (this.#logged.isDue(server))
      logger.warn('LMQ7090: Rejected a client on another machine', { address, reason })
    return reason
  }
}
