import { type Context, Hono, type MiddlewareHandler } from 'hono'
import { getCookie, setCookie } from 'hono/cookie'
import { csrf } from 'hono/csrf'
import { html } from 'hono/html'
import { HTTPException } from 'hono/http-exception'
import { languageDetector } from 'hono/language'
import { ITSELF } from '../client/parts.ts'
import { decodeText, isLoopback, KeyedMutex, type Logger } from '../platform/index.ts'
import { requireViewer, serveLogin } from './access/login.ts'
import { apiPathOf, BODY_FILE, DEAD_LETTER_FILE, MESSAGES_FILE } from './access/rules.ts'
import type { Env, Viewers } from './access/viewers.ts'
import { ActionPages } from './actionPages.ts'
import type { Assets } from './assets.ts'
import { BusyError, isDenial, NotFoundError, TextError } from './errors.ts'
import { failureText } from './failures.ts'
import { exportBody, exportDeadLetters, exportMessages } from './messages/exportMessages.ts'
import { openApiOf } from './openApi.ts'
import type { Data, FileContent } from './page.ts'
import { ACTIONS, DATA, PAGES } from './pages.ts'
import { queryOf, Responder } from './responder.ts'
import type { Runner } from './runner.ts'
import type { Sources } from './source.ts'
import { LANGUAGES, translator } from './texts/texts.ts'
import { exportedFile } from './transfer/transfer.ts'

/** Maximum number of running or waiting searches per viewer. */
const SEARCHES_MAX = 16
const YEAR_S = 365 * 24 * 3600
/** How long browsers keep style sheets and scripts, s. */
const ASSET_S = 3600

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
  const { sources, runner, viewers, logger, basePath, assets } = options
  const app = new Hono<Env>({ strict: false }).basePath(basePath)
  const responder = new Responder(basePath, sources, viewers)
  prepareRequests(app, options)
  for (const [name, { type, text }] of Object.entries(assets))
    app.get(`/${name}`, context =>
      context.body(text, 200, { 'content-type': type, 'cache-control': `max-age=${ASSET_S}` })
    )
  serveLogin(app, responder, viewers, logger)
  // Everything below needs a viewer.
  requireViewer(app, responder, viewers)
  servePages(app, responder, viewers)
  serveActions(app, responder, runner)
  serveErrors(app, responder, sources, logger)
  return app
}

/** Adds the security headers, rejects foreign requests, and chooses the language and cluster. */
function prepareRequests(app: Hono<Env>, { sources, basePath, isPrivate }: AppOptions): void {
  app.use(async (context, next) => {
    await next()
    for (const [name, value] of Object.entries(HEADERS))
      if (!context.res.headers.has(name)) context.header(name, value)
  })
  app.use(async (context, next) => {
    // A foreign page could point its own host name to this machine's address and read the data (DNS
    // rebinding). With accounts it has no session.
    if (isPrivate && !isLoopback(new URL(context.req.url).hostname))
      return context.text(
        'Without accounts, access is limited to this machine: use http://127.0.0.1 or http://localhost. docs/operating/console.md explains how to log in through a proxy.',
        421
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
    // The login page has no viewer yet.
    context.set('source', (chosen ?? sources.default).actingFor(ITSELF))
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
}

/** Serves each page, its data in the API, and the downloads. */
function servePages(app: Hono<Env>, responder: Responder, viewers: Viewers): void {
  const api = openApiOf(DATA, ACTIONS, `${responder.basePath}/api`)
  app.get('/api/openapi.json', context => context.json(api))
  const searches = new KeyedMutex()
  for (const data of DATA)
    app.get(apiPathOf(data.path), async context =>
      context.json(await loadData(data, context, searches))
    )
  for (const page of PAGES) {
    const { path, show } = page
    app.get(path, async context => {
      const model = await loadData(page, context, searches, true)
      const shown = show(model, responder.viewOf(context))
      if (shown.redirect !== undefined) return context.redirect(shown.redirect)
      return responder.send(context, shown, { path, isLive: true })
    })
  }
  app.get('/api/export', async context => {
    const { place = '', passwords = '' } = context.req.query()
    const view = responder.viewOf(context)
    if (passwords !== '' && !view.mayChange) {
      viewers.recordDenial(context)
      return responder.reject(context, 403, view.translate('Only administrators may do this'))
    }
    const passwordsFor = passwords === '' ? null : context.get('viewer').name
    const file = await exportedFile(context.get('source'), place, passwordsFor)
    return context.body(file, 200, {
      'content-type': 'application/json',
      'content-disposition': 'attachment; filename="cluster.json"'
    })
  })
  const files = [
    [DEAD_LETTER_FILE, exportDeadLetters],
    [MESSAGES_FILE, exportMessages],
    [BODY_FILE, exportBody]
  ] as const
  for (const [path, create] of files)
    app.get(path, async context =>
      sendFile(context, await create(context.get('source'), queryOf(context)))
    )
}

function serveActions(app: Hono<Env>, responder: Responder, runner: Runner): void {
  for (const action of ACTIONS) {
    const pagesFor = (context: Context<Env>): ActionPages =>
      new ActionPages(action, runner, context.get('source'), responder.viewOf(context))
    app.post(`/api/actions/${action.name}`, context => pagesFor(context).handleApi(context))
    const path = `/actions/${action.name}`
    app.get(path, async context => responder.send(context, await pagesFor(context).show()))
    app.post(path, async context => {
      const form = Object.entries(await context.req.parseBody({ all: true }))
      const sent = new Map<string, string>()
      for (const [name, value] of form) {
        const parts = [value].flat()
        const texts = parts.map(async part =>
          part instanceof File ? decodeText(new Uint8Array(await part.arrayBuffer())) : String(part)
        )
        sent.set(name, (await Promise.all(texts)).join(parts[0] instanceof File ? '\n' : ','))
      }
      return responder.send(context, await pagesFor(context).submit(sent, context.get('viewer')))
    })
  }
}

function serveErrors(app: Hono<Env>, responder: Responder, sources: Sources, logger: Logger): void {
  app.notFound(context =>
    responder.reject(context, 404, translator(context.get('language') ?? 'en')('Page not found'))
  )
  app.onError(async (error, context) => {
    if (error instanceof HTTPException)
      return responder.reject(context, error.status, await error.getResponse().text())
    if (error instanceof TextError) {
      const reason = translator(context.get('language') ?? 'en')(error.text, ...error.values)
      if (error instanceof BusyError) return responder.reject(context, 429, reason)
      return responder.reject(context, error instanceof NotFoundError ? 404 : 409, reason)
    }
    const failure = await sources.explain(error)
    logger.warn('LMQ8102: Page failed', { path: context.req.path, reason: failure.problem })
    const status = isDenial(error) || failure.state === 'denied' ? 403 : 502
    if (responder.isApi(context)) return context.json({ error: failure.problem }, status)
    const translate = translator(context.get('language') ?? 'en')
    const title = translate(status === 403 ? 'Permission denied' : 'Page unavailable')
    const reason = failureText(failure, translate)
    return responder.send(context, { title, body: html`<p class="bad">${reason}</p>` }, { status })
  })
}

/**
 * Loads a page's data. Each viewer's searches are serialized, because brokers see all viewers as
 * one user. Throws BusyError if too many are waiting.
 */
function loadData(
  { load, isSearch }: Data,
  context: Context<Env>,
  searches: KeyedMutex,
  isInteractive = false
): Promise<object> {
  const run = (): Promise<object> =>
    load(context.get('source'), { ...queryOf(context), isInteractive })
  if (isSearch !== true) return run()
  const { name } = context.get('viewer')
  if (searches.pending(name) >= SEARCHES_MAX)
    throw new BusyError('Too many of your searches are waiting. Try again in a minute.')
  return searches.run(name, run)
}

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

/**
 * Responds with a file download. Rejects if its first chunk cannot be generated. A later error
 * aborts the connection, so that a partial file is not mistaken for a complete one.
 */
async function sendFile(context: Context, { name, type, parts }: FileContent): Promise<Response> {
  const first = await parts.next()
  return context.body(ReadableStream.from(resumed(first, parts)), 200, {
    'content-type': type,
    'content-disposition': `attachment; filename="${name.replace(/[^\w.%-]/g, '_')}"`,
    // Otherwise the server treats an early error as the end of the file.
    'transfer-encoding': 'chunked'
  })
}

async function* resumed<T>(first: IteratorResult<T>, rest: AsyncGenerator<T>): AsyncGenerator<T> {
  if (first.done !== true) yield first.value
  yield* rest
}
