import { type AuditFiles, AuditTrail } from '../access/index.ts'
import { ServerReports } from '../client/parts.ts'
import {
  isLoopback,
  type Listener,
  OwnMachine,
  ProtectedMode,
  serveHttp,
  TLS_DEFAULTS,
  type TlsSettings
} from '../platform/index.ts'
import { ConsoleAccounts } from './access/accounts.ts'
import { Viewers, type ViewersOptions } from './access/viewers.ts'
import { appOf } from './app.ts'
import { loadAssets } from './assets.ts'
import { Audit } from './audit.ts'
import { KnownSources, nameOf, type SourcesOptions } from './nameServers/sources.ts'
import { TlsSwitch } from './nameServers/tlsSwitch.ts'
import { Runner } from './runner.ts'
import { Schemas } from './schemas/schemas.ts'

const CONNECTIONS_MAX = 256

export interface DashboardOptions
  extends Omit<SourcesOptions, 'tls' | 'audit' | 'schemas'>,
    Pick<ViewersOptions, 'userHeader' | 'addressHeader'> {
  /** Receives logins, downloads and denials. */
  readonly auditFiles?: AuditFiles
  /** IP address or host name; undefined for all. */
  readonly host: string | undefined
  /** Port; 0 for any free one. */
  readonly port: number
  /**
   * Whether viewers log in with an account of `users.properties`. If it is undefined, they do not,
   * and the console serves only its own machine.
   */
  readonly hasLogin?: boolean | undefined
  /** Whether the brokers learn of this console, and raise a condition when it is missing. */
  readonly isExpected?: boolean
  /** Prefix of all paths, such as `/mq`. Default none. */
  readonly basePath?: string | undefined
  /**
   * TLS of connections to name servers and brokers; administrators may switch `connects`. Default:
   * RocketMQ's.
   */
  readonly tls?: TlsSettings
}

/**
 * Serves the console and its API. Without accounts, viewers on this machine may change
 * everything if `host` admits no others. With `hasLogin: false`, others see everything, including
 * message bodies, and change nothing. Rejects with the system error if the port cannot be opened,
 * or the accounts file cannot be read.
 */
export async function openDashboard(options: DashboardOptions): Promise<Listener> {
  const { logger, host, port, directory, client } = options
  const tls = new TlsSwitch(options.platform.network, options.tls ?? TLS_DEFAULTS)
  const platform = { ...options.platform, network: tls.network }
  const { clock, disk, random } = platform
  const isPrivate = host !== undefined && isLoopback(host)
  if (options.userHeader !== undefined && !(isPrivate && options.hasLogin))
    throw new Error(
      'A header with the user needs server.address=127.0.0.1, because others could send it too, and loginRequired=true, because the accounts have the roles.'
    )
  const accounts = options.hasLogin
    ? new ConsoleAccounts(clock, disk, `${directory}/users.properties`, logger)
    : null
  await accounts?.check()
  const basePath = basePathOf(options.basePath)
  const assets = await loadAssets(disk)
  const audit = await Audit.open(disk, directory)
  const sources = await KnownSources.open({
    ...options,
    platform,
    tls,
    audit,
    schemas: await Schemas.open(clock, disk, directory)
  })
  const { accessKey = '', secretKey = '' } = client
  const trail = new AuditTrail({
    platform,
    logger,
    rules: new Map(),
    cluster: '',
    server: 'console',
    files: options.auditFiles
  })
  const app = appOf({
    sources,
    runner: new Runner(platform, accessKey === '' ? {} : { accessKey, secretKey }),
    viewers: new Viewers({
      clock,
      random,
      accounts,
      trail,
      ownMachine: new OwnMachine(platform),
      role: isPrivate ? 'admin' : 'reader',
      userHeader: options.userHeader,
      addressHeader: options.addressHeader,
      path: basePath || '/'
    }),
    logger,
    basePath,
    assets,
    isPrivate: isPrivate && accounts === null
  })
  const close = async (): Promise<void> => {
    await sources.close()
    await audit.close()
    trail.stop()
  }
  const protectedMode = new ProtectedMode({
    platform,
    logger,
    server: 'console',
    openingLine: 'rocketmq.config.loginRequired=true',
    exposure: () => ({
      hasAccounts: accounts !== null,
      // Operators open the port to reach the console themselves, and not to publish its messages.
      bindAddress: options.hasLogin === false ? (host ?? '0.0.0.0') : '',
      hosts: []
    })
  })
  try {
    const server = await serveHttp({
      host,
      port,
      connectionsMax: CONNECTIONS_MAX,
      handle: (request, address) => {
        const rejection = protectedMode.rejection(address)
        if (rejection !== null) return new Response(rejection, { status: 403 })
        return app.fetch(request, { address })
      }
    })
    const reports = (options.isExpected ? options.nameServers : []).map(entry => {
      const source = sources.find(nameOf(entry))!
      return new ServerReports(() => source.admin.requester, 'console', server.port)
    })
    return {
      port: server.port,
      close: async () => {
        await Promise.all([server.close(), ...reports.map(each => each.stop())])
        await close()
      }
    }
  } catch (error) {
    await close()
    throw error
  }
}

/** Returns the path with a leading and no trailing slash; empty for the root. */
function basePathOf(configured = ''): string {
  const path = configured.replace(/^\/+|\/+$/g, '')
  return path === '' ? '' : `/${path}`
}
