import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { createRealPlatform, type Network, type Socket } from '../../src/platform/index.ts'

/** Returns a network that only answers whether a host listens, and opens no real connection. */
function networkWithout(lost: ReadonlySet<string>, real: Network): Network {
  const connect: Network['connect'] = ({ host }) => {
    const callIf = (isDue: boolean) => (listener: () => void) => isDue && setImmediate(listener)
    const socket = {
      onConnect: callIf(!lost.has(host)),
      onClose: callIf(lost.has(host)),
      destroy() {}
    }
    return socket as unknown as Socket
  }
  return Object.assign(Object.create(real), { connect })
}

/** An operator's home directory. Paths are relative to it. */
export function workstation(t: Test) {
  const lost = new Set<string>()
  const real = createRealPlatform()
  const platform = { ...real, network: networkWithout(lost, real.network) }
  const home = mkdtempSync(join(tmpdir(), 'ledgermq-init-'))
  t.teardown(() => rmSync(home, { recursive: true }))
  const read = (path: string): string => readFileSync(join(home, path), 'utf8')
  const write = (path: string, text: string): void => writeFileSync(join(home, path), text)
  return {
    home,
    /** The hosts that refuse connections. All others accept them. */
    lost,
    read,
    write,
    edit: (path: string, from: string, to: string) => write(path, read(path).replace(from, to)),
    certificate: (path: string) => new X509Certificate(read(path)),
    context: () => JSON.parse(read('.config/ledgermq/contexts.json')).clusters.prod,
    files: (): Record<string, string> =>
      Object.fromEntries(
        readdirSync(home, { recursive: true, encoding: 'utf8' })
          .filter(path => statSync(join(home, path)).isFile())
          .map(path => [path, read(path)])
      ),
    async init(words: string, directory = 'prod', env = {}) {
      let text = ''
      const print = (more: string): void => {
        text += more
      }
      const argv = `init -d ~/${directory} ${words}`.trim().replaceAll('~', home).split(' ')
      const io = { stdout: print, stderr: print, env: { ...env, HOME: home }, platform }
      return { status: await runMqadmin(argv, io), text }
    }
  }
}
