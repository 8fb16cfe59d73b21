import { type Context, Hono, type MiddlewareHandler } from 'hono'
import { getCookie, setCookie } from 'hono/cookie'
import { csrf } from 'hono/csrf'
import { html } from 'hono/html'
import { HTTPException } from 'hono/http-exception'
import { languageDetector } from 'hono/language'
import { matchedRoutes } from 'hono/route'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import { KeyedMutex, type Logger, reasonOf } from '../platform/index.ts'
import { apiPathOf, DOWNLOAD_ROUTES, roleFor } from './access/rules.ts'
import type { Env, Viewers } from './access/viewers.ts'
import { ActionPages } from './actionPages.ts'
import type { Assets } from './assets.ts'
import { BusyError, NotFoundError, TextError } from './errors.ts'
import { openApiOf } from './openApi.ts'
import type { Data, PageQuery, RenderedPage, View } from './page.ts'
import { ACTIONS, DOWNLOADS, MENU, MORE_DATA, PAGES } from './pages.ts'
import { failure, NO_PERMISSION, serveChanges, serveReads } from './rocketmq/routes.ts'
import type { Runner } from './runner.ts'
import { sendFile } from './sendFile.ts'
import type { ClusterSource, Sources } from './source.ts'
import { LANGUAGES, translator } from './texts/texts.ts'
import { contentOf, fileOf, fileWithPasswords } from './transfer/transfer.ts'
import { document } from './views/frame.ts'
import { loginForm } from './views/login.ts'

/** Largest request of an administrator, bytes: a test message of 4 MiB, written as a form. */
const BODY_BYTES_MAX = 16 * 1024 * 1024
/** Largest request of a reader, bytes: the fields of a search. */
const READER_BYTES_MAX = 64 * 1024
/** Largest unauthenticated request, bytes: a name and a password. */
const LOGIN_BYTES_MAX = 16 * 1024
/** Maximum number of running or waiting searches per viewer. */
const SEARCHES_MAX = 16
const YEAR_S = 365 * 24 * 3600
/** How long browsers keep style sheets and scripts, s. */
const ASSET_S = 3600

export const LOOPBACK = /^(localhost|127(\.\d+){3}|\[?::1\]?)$/

/** Pages may only run the console's scripts, and must not be embedded in other pages. */
const HEADERS = {
  'cache-control': 'no-store',
  'content-security-policy':
    "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff'
}

export interface AppOptions {
  readonly sources: Sources
  readonly runner: Runner
  readonly viewers: Viewers
  readonly logger: Logger
  /** Prefix of all paths, such as `/mq`; empty if there is none. */
  readonly basePath: string
  /** Whether requests must name this machine as their host. */
  readonly isPrivate: boolean
  /** Style sheets and scripts by file name. */
  readonly assets: Assets
}

/** Creates the pages and the API. */
export function appOf(options: AppOptions): Hono<Env> {
  const { sources, runner, viewers, logger, basePath, isPrivate, assets } = options
  const app = new Hono<Env>({ strict: false }).basePath(basePath)
  const isApi = ({ req }: Context): boolean => req.path.startsWith(`${basePath}/api/`)

  const viewOf = (context: Context<Env>, query: PageQuery): View => ({
    translate: translator(context.get('language')),
    query,
    mayChange: context.get('viewer')?.role === 'admin',
    nowMs: sources.default.clock.wallMs(),
    to: (path, fields = {}) => {
      const query = new URLSearchParams(fields).toString()
      return basePath + path + (query === '' ? '' : `?${query}`)
    }
  })
  const send = async (
    context: Context<Env>,
    shown: RenderedPage,
    { path = '', isLive = false, status = 200 }: Partial<SendOptions> = {}
  ): Promise<Response> => {
    const viewer = context.get('viewer') ?? null
    const source = context.get('source')
    const view = viewOf(context, queryOf(context))
    const page = document(shown, {
      view,
      notices: viewer !== null && (isLive || status >= 404) ? await noticesOf(source, view) : [],
      language: context.get('language'),
      viewer,
      hasSession: viewers.hasAccounts,
      menu: MENU,
      path,
      url: context.req.url,
      nameServers: source.admin.nameServers.addresses,
      nowMs: source.clock.wallMs(),
      isLive
    })
    return context.html(page, status)
  }
  const reject = (
    context: Context<Env>,
    status: ContentfulStatusCode,
    reason: string
  ): Response | Promise<Response> => {
    if (isApi(context)) return context.json({ error: reason }, status)
    return send(context, { title: reason, body: html`` }, { status })
  }

  app.use(async (context, next) => {
    await next()
    for (const [name, value] of Object.entries(HEADERS))
      if (!context.res.headers.has(name)) context.header(name, value)
  })
  app.use((context, next) => {
    // A foreign page could point its own host name to this machine's address and read the data (DNS
    // rebinding). With accounts it has no session.
    if (isPrivate && !LOOPBACK.test(new URL(context.req.url).hostname))
      return Promise.resolve(
        context.text(
          'Without accounts, access is limited to this machine: use http://127.0.0.1 or http://localhost. docs/operating/console.md explains how to log in through a proxy.',
          421
        )
      )
    return next()
  })
  app.use(
    languageDetector({ supportedLanguages: [...LANGUAGES], fallbackLanguage: 'en', caches: false })
  )
  app.use(async (context, next) => {
    const { lang, nameServers } = context.req.query()
    if (lang !== undefined) setPreferenceCookie(context, 'language', context.get('language'))
    const chosen = sources.find(nameServers ?? getCookie(context, 'nameServers') ?? '')
    context.set('source', chosen ?? sources.default)
    // A script must never change a different cluster than the one it specified.
    if (nameServers !== undefined && chosen === null)
      throw new NotFoundError('No name servers {0}', [nameServers])
    if (nameServers !== undefined) setPreferenceCookie(context, 'nameServers', nameServers)
    await next()
  })
  app.use(sameOrigin)
  const setPreferenceCookie = (context: Context, name: string, value: string): void =>
    setCookie(context, name, value, {
      path: basePath || '/',
      maxAge: YEAR_S,
      sameSite: 'Lax'
    })
  for (const [name, { type, text }] of Object.entries(assets))
    app.get(`/${name}`, context =>
      context.body(text, 200, { 'content-type': type, 'cache-control': `max-age=${ASSET_S}` })
    )

  app.get('/login', context => showLogin(context))
  app.post('/login', bodyLimit(LOGIN_BYTES_MAX), async context => {
    const form = new Map(Object.entries(await context.req.parseBody()))
    const [name, password] = [String(form.get('name') ?? ''), String(form.get('password') ?? '')]
    if (await viewers.login(context, name, password))
      return context.redirect(localPath(context.req.query('next'), `${basePath}/`), 303)
    logger.warn('LMQ8101: Login failed', { name })
    return showLogin(context, 401)
  })
  app.post('/logout', async context => {
    await viewers.logout(context)
    return context.redirect(`${basePath}/login`, 303)
  })
  const showLogin = (
    context: Context<Env>,
    status: 200 | 401 = 200
  ): Response | Promise<Response> => {
    const view = viewOf(context, queryOf(context))
    return send(context, loginForm(view, status === 401), { status })
  }

  // The equivalent login for scripts written for RocketMQ's dashboard.
  app.post('/login/login.do', bodyLimit(LOGIN_BYTES_MAX), async context => {
    const input = new Map(
      Object.entries({ ...context.req.query(), ...(await context.req.parseBody()) })
    )
    const name = String(input.get('username') ?? '')
    if (!(await viewers.login(context, name, String(input.get('password') ?? ''))))
      return context.json(failure('Bad username or password!'))
    const data = { loginUserName: name, contextPath: basePath }
    return context.json({ status: 0, data, errMsg: null })
  })
  app.get('/login/check.query', async context => {
    const data = {
      loginRequired: viewers.hasAccounts,
      logined: (await viewers.of(context)) !== null
    }
    return context.json({ status: 0, data, errMsg: null })
  })

  // Everything below needs a viewer, with the role that `roleFor` names.
  app.use(async (context, next) => {
    const viewer = await viewers.of(context)
    if (viewer === null) {
      const isOfRocketMq = /\.(query\w*|do)$/.test(context.req.path)
      if (isApi(context) || isOfRocketMq) {
        context.header('www-authenticate', 'Basic realm="LedgerMQ"')
        const error = { error: 'Log in, or send name and password' }
        return context.json(isOfRocketMq ? failure('user not login') : error, 401)
      }
      const { pathname, search } = new URL(context.req.url)
      return context.redirect(
        `${basePath}/login?${new URLSearchParams({ next: pathname + search })}`
      )
    }
    context.set('viewer', viewer)
    return next()
  })
  const adminBodyLimit = bodyLimit(BODY_BYTES_MAX)
  const readerBodyLimit = bodyLimit(READER_BYTES_MAX)
  app.use((context, next) => {
    const limit = context.get('viewer').role === 'admin' ? adminBodyLimit : readerBodyLimit
    return limit(context, next)
  })
  app.use(async (context, next) => {
    // The first matching route handles the request. Middleware has a wildcard path.
    const route = matchedRoutes(context).find(({ path }) => !path.endsWith('*'))
    const isRead = context.req.method === 'GET' || context.req.method === 'HEAD'
    const ofUnknown = isRead ? 'reader' : 'admin'
    const role = route === undefined ? ofUnknown : roleFor(route.path.slice(basePath.length) || '/')
    if (role === 'reader' || context.get('viewer').role === 'admin') return next()
    viewers.recordDenial(context)
    if (context.req.path.endsWith('.do')) return context.json(NO_PERMISSION)
    return reject(
      context,
      403,
      viewOf(context, emptyQuery).translate('Only administrators may do this')
    )
  })
  for (const path of DOWNLOAD_ROUTES)
    app.use(path, async (context, next) => {
      await next()
      const { search } = new URL(context.req.url)
      if (context.res.ok) viewers.record(context, context.get('viewer').name, 'DOWNLOAD', search)
    })
  serveReads(app, logger)
  serveChanges(app, runner, logger)

  const api = openApiOf([...PAGES, ...MORE_DATA], ACTIONS, `${basePath}/api`)
  app.get('/api/openapi.json', context => context.json(api))
  const searches = new KeyedMutex()
  for (const data of [...PAGES, ...MORE_DATA])
    app.get(apiPathOf(data.path), async context =>
      context.json(await loadData(data, context, searches))
    )
  for (const page of PAGES) {
    const { path, show } = page
    app.get(path, async context => {
      const model = await loadData(page, context, searches)
      const shown = show(model, viewOf(context, queryOf(context)))
      if (shown.redirect !== undefined) return context.redirect(shown.redirect)
      return send(context, shown, { path, isLive: true })
    })
  }
  app.get('/api/export', async context => {
    const { place = '', passwords = '' } = context.req.query()
    const view = viewOf(context, queryOf(context))
    if (passwords !== '' && !view.mayChange) {
      viewers.recordDenial(context)
      return reject(context, 403, view.translate('Only administrators may do this'))
    }
    const source = context.get('source')
    const file =
      passwords === ''
        ? fileOf(await contentOf(source, place), false)
        : await fileWithPasswords(source, place, context.get('viewer').name)
    return context.body(file, 200, {
      'content-type': 'application/json',
      'content-disposition': 'attachment; filename="cluster.json"'
    })
  })
  for (const { path, load } of DOWNLOADS)
    app.get(`/api${path}`, async context =>
      sendFile(context, await load(context.get('source'), queryOf(context)))
    )
  for (const action of ACTIONS) {
    const pagesFor = (context: Context<Env>): ActionPages =>
      new ActionPages(action, context.get('source'), runner)
    app.post(`/api/actions/${action.name}`, async context => {
      const view = viewOf(context, queryOf(context))
      const { status, body } = await pagesFor(context).handleApi(
        context,
        view,
        context.get('viewer')
      )
      return context.json(body, status)
    })
    const path = `/actions/${action.name}`
    app.get(path, async context => {
      const view = viewOf(context, queryOf(context))
      return send(context, await pagesFor(context).show(view))
    })
    app.post(path, async context => {
      const view = viewOf(context, queryOf(context))
      const form = Object.entries(await context.req.parseBody({ all: true }))
      const sent = new Map<string, string>()
      for (const [name, value] of form) {
        const parts = [value].flat()
        const texts = parts.map(part => (part instanceof File ? part.text() : String(part)))
        sent.set(name, (await Promise.all(texts)).join(parts[0] instanceof File ? '\n' : ','))
      }
      return send(context, await pagesFor(context).submit(view, sent, context.get('viewer')))
    })
  }

  app.notFound(context =>
    reject(context, 404, translator(context.get('language') ?? 'en')('Page not found'))
  )
  app.onError(async (error, context) => {
    if (error instanceof HTTPException)
      return reject(context, error.status, await error.getResponse().text())
    if (error instanceof TextError) {
      const reason = translator(context.get('language') ?? 'en')(error.text, ...error.values)
      if (error instanceof BusyError) return reject(context, 429, reason)
      return reject(context, error instanceof NotFoundError ? 404 : 409, reason)
    }
    // RocketMQ's remarks end with a link to its FAQ.
    const reason = reasonOf(error).split('\n')[0]!
    logger.warn('LMQ8102: Page failed', { path: context.req.path, reason })
    if (isApi(context)) return context.json({ error: reason }, 502)
    const title = translator(context.get('language') ?? 'en')('Page unavailable')
    return send(context, { title, body: html`<p class="bad">${reason}</p>` }, { status: 502 })
  })
  return app
}

interface SendOptions {
  readonly path: string
  readonly isLive: boolean
  readonly status: ContentfulStatusCode
}

/**
 * Loads a page's data. Each viewer's searches are serialized, because brokers see all viewers as
 * one user. Throws BusyError if too many are waiting.
 */
function loadData(
  { load, isSearch }: Data,
  context: Context<Env>,
  searches: KeyedMutex
): Promise<object> {
  const run = (): Promise<object> => load(context.get('source'), queryOf(context))
  if (isSearch !== true) return run()
  const { name } = context.get('viewer')
  if (searches.pending(name) >= SEARCHES_MAX)
    throw new BusyError('Too many of your searches are waiting. Try again in a minute.')
  return searches.run(name, run)
}

/** Returns the warnings shown on every page: missing data and unavailable broker groups. */
async function noticesOf(source: ClusterSource, { translate }: View): Promise<string[]> {
  try {
    const { silent, leaderless } = await source.unhealthy()
    const { brokers } = await source.clusters()
    if (brokers.size === 0) return [translate('No broker is registered with the name servers.')]
    return [
      ...silent.map(name => translate('{0} does not respond, so its data is missing here.', name)),
      ...leaderless.map(name =>
        translate('{0} has no leader: it accepts no messages or changes.', name)
      )
    ]
  } catch (error) {
    return [translate('The name servers do not respond: {0}', reasonOf(error))]
  }
}

const emptyQuery: PageQuery = { of: () => '' }

const checkOrigin = csrf({
  origin: (origin, { req }) => URL.canParse(origin) && new URL(origin).host === req.header('host')
})

/**
 * Rejects cross-site requests (CSRF). Browsers always send the origin of a change; requests without
 * one come from scripts, which have no session cookie.
 */
const sameOrigin: MiddlewareHandler = (context, next) => {
  const { req } = context
  const isBrowser = req.header('origin') !== undefined || req.header('sec-fetch-site') !== undefined
  return isBrowser ? checkOrigin(context, next) : next()
}

/** Rejects bodies that are too large or have no Content-Length, before reading them. */
function bodyLimit(bytesMax: number): MiddlewareHandler {
  return (context, next) => {
    const { req } = context
    if (req.header('transfer-encoding') !== undefined)
      throw new HTTPException(411, { message: 'Send a Content-Length' })
    if (Number(req.header('content-length') ?? 0) > bytesMax)
      throw new HTTPException(413, { message: `The limit is ${bytesMax} bytes` })
    return next()
  }
}

function queryOf({ req }: Context): PageQuery {
  const input = Object.entries(req.queries()).map(([name, values]) => [name, values.join(',')])
  const fields: Record<string, string> = { ...Object.fromEntries(input), ...req.param() }
  return { of: name => (Object.hasOwn(fields, name) ? fields[name]! : '') }
}

/** Returns a path on this server, to prevent open redirects. */
function localPath(path: string | undefined, otherwise: string): string {
  const base = 'http://localhost'
  if (path === undefined || !URL.canParse(path, base)) return otherwise
  const { origin, pathname, search } = new URL(path, base)
  return origin === base && !pathname.startsWith('//') ? pathname + search : otherwise
}
