import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, existsSync, mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir, userInfo } from 'node:os'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { findProgram } from '../../helpers/needs.ts'

/** Debian keeps the server's programs off the PATH, in a folder for each version. */
const DEBIAN = '/usr/lib/postgresql'
/** The user `nobody`: PostgreSQL refuses to run as root. */
const NOBODY = 65_534

/**
 * Starts a PostgreSQL with a Unix socket in a temporary folder, and names it in PGHOST and PGUSER.
 * Resolves to a function that removes it.
 */
export async function startPostgres(): Promise<() => Promise<void>> {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN) : []
  const initdb =
    findProgram('initdb') ??
    versions.map(version => join(DEBIAN, version, 'bin/initdb')).find(path => existsSync(path))
  if (initdb === undefined) throw new Error('Install PostgreSQL, or name a server in PGHOST.')
  const folder = mkdtempSync(join(tmpdir(), 'ledgermq-postgres-'))
  const isRoot = userInfo().uid === 0
  if (isRoot) chownSync(folder, NOBODY, NOBODY)
  const options = { cwd: folder, ...(isRoot ? { uid: NOBODY, gid: NOBODY } : {}) }
  execFileSync(
    initdb,
    ['-D', 'data', '-U', 'postgres', '-A', 'trust', '--no-sync', '--no-locale'],
    options
  )
  const server = spawn(
    join(dirname(realpathSync(initdb)), 'postgres'),
    ['-D', 'data', '-k', folder, '-h', '', '-p', '5432', '-F'],
    { ...options, stdio: ['ignore', 'ignore', 'pipe'] }
  )
  process.once('exit', () => server.kill('SIGQUIT'))
  const ended = once(server, 'exit')
  await new Promise<void>((resolve, reject) => {
    let log = ''
    server.stderr.on('data', data => {
      log += data
      if (log.includes('ready to accept connections')) resolve()
    })
    ended.then(() => reject(new Error(`PostgreSQL ended: ${log}`)), reject)
  })
  Object.assign(process.env, { PGHOST: folder, PGPORT: '5432', PGUSER: 'postgres' })
  return async () => {
    server.kill('SIGQUIT')
    await ended
    rmSync(folder, { recursive: true })
  }
}
