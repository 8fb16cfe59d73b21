import type { Context } from 'hono'
import { html } from 'hono/html'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import { reasonOf } from '../platform/index.ts'
import type { Env, Viewers } from './access/viewers.ts'
import { failureText } from './failures.ts'
import type { PageQuery, RenderedPage, View } from './page.ts'
import { MENU } from './pages.ts'
import type { ClusterSource, Sources } from './source.ts'
import { translator } from './texts/texts.ts'
import { document } from './views/frame.ts'

/** Renders responses in the console's frame, or as JSON for the API. */
export class Responder {
  /** Prefix of all paths, such as `/mq`; empty if there is none. */
  readonly basePath: string
  readonly #sources: Sources
  readonly #viewers: Viewers

  constructor(basePath: string, sources: Sources, viewers: Viewers) {
    this.basePath = basePath
    this.#sources = sources
    this.#viewers = viewers
  }

  isApi({ req }: Context): boolean {
    return req.path.startsWith(`${this.basePath}/api/`)
  }

  viewOf(context: Context<Env>): View {
    return {
      translate: translator(context.get('language')),
      query: queryOf(context),
      mayChange: context.get('viewer')?.role === 'admin',
      nowMs: this.#sources.default.clock.wallMs(),
      to: (path, fields = {}) => {
        const query = new URLSearchParams(fields).toString()
        return this.basePath + path + (query === '' ? '' : `?${query}`)
      }
    }
  }

  async send(
    context: Context<Env>,
    shown: RenderedPage,
    { path = '', isLive = false, status = 200 as ContentfulStatusCode } = {}
  ): Promise<Response> {
    const viewer = context.get('viewer') ?? null
    const source = context.get('source')
    const view = this.viewOf(context)
    const page = document(shown, {
      view,
      notices: viewer !== null && (isLive || status >= 404) ? await noticesOf(source, view) : [],
      language: context.get('language'),
      viewer,
      hasSession: this.#viewers.hasAccounts,
      menu: MENU,
      path,
      url: context.req.url,
      nameServers: source.admin.nameServers.addresses,
      nowMs: source.clock.wallMs(),
      isLive
    })
    return context.html(page, status)
  }

  async reject(
    context: Context<Env>,
    status: ContentfulStatusCode,
    reason: string
  ): Promise<Response> {
    if (this.isApi(context)) return context.json({ error: reason }, status)
    return await this.send(context, { title: reason, body: html`` }, { status })
  }
}

/** Returns the warnings shown on every page: missing data and unavailable broker groups. */
async function noticesOf(source: ClusterSource, { translate }: View): Promise<string[]> {
  const notice = async (name: string, error: unknown, outage: string): Promise<string> => {
    const failure = await source.sources.explain(error)
    if (failure.state === 'unreachable') return outage
    return translate('The console cannot use {0}: {1}', name, failureText(failure, translate))
  }
  try {
    const { silent, leaderless, failures } = await source.unhealthy()
    const { brokers } = await source.clusters()
    if (brokers.size === 0) return [translate('No broker is registered with the name servers.')]
    const missing = silent.map(name =>
      notice(
        name,
        failures.get(name),
        translate('{0} does not respond, so its data is missing here.', name)
      )
    )
    return [
      ...(await Promise.all(missing)),
      ...leaderless.map(name =>
        translate('{0} has no leader: it accepts no messages or changes.', name)
      )
    ]
  } catch (error) {
    const outage = translate('The name servers do not respond: {0}', reasonOf(error))
    return [await notice(source.admin.nameServers.addresses.join(', '), error, outage)]
  }
}

export function queryOf({ req }: Context): PageQuery {
  const input = Object.entries(req.queries()).map(([name, values]) => [name, values.join(',')])
  const fields: Record<string, string> = { ...Object.fromEntries(input), ...req.param() }
  return { of: name => (Object.hasOwn(fields, name) ? fields[name]! : '') }
}
