import { mkdirSync, writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import type { Test } from 'tap'
import { type DashboardOptions, openDashboard } from '../../src/dashboard/index.ts'
import { type Clock, silentLogger } from '../../src/platform/index.ts'
import { newDirectory, platform } from '../broker/helpers.ts'

/** Keeps a console from sampling, which it begins at once, so that it has only a test's curves. */
export const withoutSamples: Clock = {
  ...platform.clock,
  after: (delayMs, callback) =>
    platform.clock.after(delayMs === 0 ? 2 ** 31 - 1 : delayMs, callback)
}

/** A running console, and requests to it. */
export class Console {
  readonly url: string
  /** Directory of its data. */
  readonly directory: string

  constructor(url: string, directory: string) {
    this.url = url
    this.directory = directory
  }

  fetch(path: string, options: RequestInit = {}): Promise<Response> {
    return fetch(this.url + path, { redirect: 'manual', ...options })
  }

  /** Returns the status of the first page, requested with another host name. */
  statusAs(host: string): Promise<number | undefined> {
    return new Promise((resolve, reject) => {
      get(this.url, { headers: { host } }, response => {
        response.resume()
        resolve(response.statusCode)
      }).on('error', reject)
    })
  }

  async text(path: string): Promise<string> {
    return (await this.fetch(path)).text()
  }

  /** Returns what a page's JSON holds. */
  async json<T>(path: string): Promise<T> {
    const response = await this.fetch(`/api${path}`)
    if (response.status !== 200) throw new Error(await response.text())
    return (await response.json()) as T
  }

  /** Calls an action by way of the API. */
  post(name: string, body: object, headers: Record<string, string> = {}): Promise<Response> {
    return this.fetch(`/api/actions/${name}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body)
    })
  }
}

/** Opens a console. `users` are lines of `users.properties`, for one with accounts. */
export async function openConsole(
  t: Test,
  nameServers: string,
  options: Partial<DashboardOptions> & { users?: string } = {}
): Promise<Console> {
  const { users, ...given } = options
  const directory = newDirectory()
  mkdirSync(directory, { recursive: true })
  if (users !== undefined) writeFileSync(join(directory, 'users.properties'), users)
  const dashboard = await openDashboard({
    client: {},
    nameServers: [nameServers],
    platform,
    logger: silentLogger,
    host: '127.0.0.1',
    port: 0,
    directory,
    hasLogin: users !== undefined,
    ...given
  })
  t.teardown(() => dashboard.close())
  return new Console(`http://127.0.0.1:${dashboard.port}${given.basePath ?? ''}`, directory)
}
