import type { Context, Hono, MiddlewareHandler } from 'hono'
import { HTTPException } from 'hono/http-exception'
import { matchedRoutes } from 'hono/route'
import type { Logger } from '../../platform/index.ts'
import type { Responder } from '../responder.ts'
import { loginForm } from '../views/login.ts'
import { DOWNLOAD_ROUTES, roleFor } from './rules.ts'
import type { Env, Viewers } from './viewers.ts'

/** Largest request of an administrator, bytes: a test message of 4 MiB, written as a form. */
const BODY_BYTES_MAX = 16 * 1024 * 1024
/** Largest request of a reader, bytes: the fields of a search. */
const READER_BYTES_MAX = 64 * 1024
/** Largest unauthenticated request, bytes: a name and a password. */
const LOGIN_BYTES_MAX = 16 * 1024
/** Maximum fields of a form. Each takes memory, however short it is. */
const FORM_FIELDS_MAX = 50_000

/** Serves the login and the logout, which need no viewer. */
export function serveLogin(
  app: Hono<Env>,
  responder: Responder,
  viewers: Viewers,
  logger: Logger
): void {
  const { basePath } = responder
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
  const showLogin = (context: Context<Env>, status: 200 | 401 = 200): Promise<Response> =>
    responder.send(context, loginForm(responder.viewOf(context), status === 401), { status })
}

/** Restricts all routes that are added later to viewers with the role that `roleFor` names. */
export function requireViewer(app: Hono<Env>, responder: Responder, viewers: Viewers): void {
  const { basePath } = responder
  app.use(async (context, next) => {
    const viewer = await viewers.of(context)
    if (viewer === null) {
      if (responder.isApi(context)) {
        context.header('www-authenticate', 'Basic realm="LedgerMQ"')
        return context.json({ error: 'Log in, or send name and password' }, 401)
      }
      const { pathname, search } = new URL(context.req.url)
      return context.redirect(
        `${basePath}/login?${new URLSearchParams({ next: pathname + search })}`
      )
    }
    context.set('viewer', viewer)
    context.set('source', context.get('source').actingFor(viewer.name))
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
    return responder.reject(
      context,
      403,
      responder.viewOf(context).translate('Only administrators may do this')
    )
  })
  for (const path of DOWNLOAD_ROUTES)
    app.use(path, async (context, next) => {
      await next()
      const { search } = new URL(context.req.url)
      if (context.res.ok) viewers.record(context, context.get('viewer').name, 'DOWNLOAD', search)
    })
}

/**
 * Rejects bodies that are too large or have no Content-Length, before reading them, and forms with
 * too many fields, before parsing them.
 */
function bodyLimit(bytesMax: number): MiddlewareHandler {
  return async (context, next) => {
    const { req } = context
    if (req.header('transfer-encoding') !== undefined)
      throw new HTTPException(411, { message: 'Send a Content-Length' })
    const bytes = Number(req.header('content-length') ?? 0)
    if (bytes > bytesMax)
      throw new HTTPException(413, { message: `The limit is ${bytesMax} bytes` })
    if (bytes > READER_BYTES_MAX && (await hasTooManyFields(req.raw)))
      throw new HTTPException(413, { message: `The limit is ${FORM_FIELDS_MAX} fields` })
    return await next()
  }
}

async function hasTooManyFields(request: Request): Promise<boolean> {
  const type = request.headers.get('content-type') ?? ''
  const isEncoded = /urlencoded/i.test(type)
  if (!isEncoded && !/multipart/i.test(type)) return false
  const body = Buffer.from(await request.clone().arrayBuffer())
  // Each part of a multipart form begins with a line that begins with two hyphens.
  const separator = isEncoded ? '&' : '\r\n--'
  let at = -1
  for (let fields = 0; fields <= FORM_FIELDS_MAX; fields++) {
    at = body.indexOf(separator, at + 1)
    if (at < 0) return false
  }
  return true
}

/** Returns a path on this server, to prevent open redirects. */
function localPath(path: string | undefined, otherwise: string): string {
  const base = 'http://localhost'
  if (path === undefined || !URL.canParse(path, base)) return otherwise
  const { origin, pathname, search } = new URL(path, base)
  return origin === base && !pathname.startsWith('//') ? pathname + search : otherwise
}
