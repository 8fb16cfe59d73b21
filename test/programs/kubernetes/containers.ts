import { type ChildProcess, spawn } from 'node:child_process'
import { mkdirSync, openSync, readlinkSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { exec } from './controlPlane.ts'

const HOME = '/home/rocketmq'
const PROGRAM = `${HOME}/ledgermq`
/** As in the Dockerfile. */
const IMAGE_ENV = {
  HOME,
  ROCKETMQ_HOME: PROGRAM,
  LEDGERMQ_PROTECTED_MODE: 'off',
  PATH: `${PROGRAM}/bin:${dirname(process.execPath)}:/usr/local/bin:/usr/bin:/bin`
}

export interface Mount {
  readonly source: string
  readonly target: string
  readonly readOnly: boolean
}

export interface ContainerOptions {
  readonly root: string
  readonly network: string
  readonly hostname: string
  readonly user: string
  readonly isReadOnly: boolean
  readonly mounts: readonly Mount[]
  readonly env: Readonly<Record<string, string>>
  readonly command: readonly string[]
  readonly log: string
}

/** Lays out `root` like the image, with this machine's /usr and the built clone in `program`. */
export async function makeImage(root: string, program: string): Promise<void> {
  const bind = async (source: string, target: string): Promise<void> => {
    mkdirSync(join(root, target), { recursive: true })
    await exec('mount', [
      '--bind',
      '-o',
      target === '/dev' ? 'rw' : 'ro',
      source,
      join(root, target)
    ])
  }
  mkdirSync(root, { recursive: true })
  await exec('mount', ['-t', 'tmpfs', '-o', 'mode=755', 'tmpfs', root])
  for (const name of ['etc', 'proc']) mkdirSync(join(root, name))
  for (const name of ['/usr', '/dev', dirname(process.execPath)]) await bind(name, name)
  await bind(program, PROGRAM)
  await bind('node_modules', `${PROGRAM}/node_modules`)
  for (const name of ['/bin', '/lib', '/lib64', '/sbin']) {
    try {
      symlinkSync(readlinkSync(name), join(root, name))
    } catch {
      await bind(name, name).catch(() => {})
    }
  }
  writeFileSync(join(root, 'etc/nsswitch.conf'), 'hosts: files\n')
  symlinkSync('dns/hosts', join(root, 'etc/hosts'))
}

/** A process with the root, user, process ids, host name and network of a container. */
export class Container {
  /** Resolves to its exit status. */
  readonly ended: Promise<number>
  readonly #options: ContainerOptions
  readonly #child: ChildProcess

  constructor(options: ContainerOptions) {
    this.#options = options
    const { root, mounts, network, hostname, isReadOnly, command } = options
    for (const { target } of mounts) mkdirSync(join(root, target), { recursive: true })
    const script = [
      `hostname ${hostname}`,
      `mount -t proc proc ${root}/proc`,
      ...mounts.map(
        ({ source, target, readOnly }) =>
          `mount --bind -o ${readOnly ? 'ro' : 'rw'} ${source} ${root}${target}`
      ),
      ...(isReadOnly ? [`mount -o remount,bind,ro ${root}`] : []),
      'exec "$@"'
    ].join('\n')
    const unshare = ['unshare', '--mount', '--uts', '--pid', '--fork']
    const log = openSync(options.log, 'a')
    const inside = ['sh', '-ec', script, 'sh', ...this.#chroot(command)]
    this.#child = spawn('ip', ['netns', 'exec', network, ...unshare, ...inside], {
      // A session of its own, as a container has: Linux shares the processor among sessions.
      detached: true,
      stdio: ['ignore', log, log]
    })
    this.ended = new Promise(resolve => this.#child.once('exit', code => resolve(code ?? 137)))
  }

  /** `kubectl exec`. Resolves to the output, and rejects if the command fails. */
  async exec(command: readonly string[]): Promise<string> {
    const enter = ['--target', await this.#pid(), '--mount', '--uts', '--net', '--pid']
    return (await exec('nsenter', [...enter, ...this.#chroot(command)])).stdout
  }

  /** Signals its process 1, whose end is that of all others. */
  async signal(name: 'TERM' | 'KILL'): Promise<void> {
    const pid = await this.#pid().catch(() => null)
    if (pid !== null) await exec('kill', [`-${name}`, pid]).catch(() => {})
  }

  /** Returns the outer id of its process 1. */
  async #pid(): Promise<string> {
    return (await exec('pgrep', ['-P', String(this.#child.pid)])).stdout.trim()
  }

  #chroot(command: readonly string[]): string[] {
    const { root, user, env, hostname } = this.#options
    const variables = Object.entries({ ...IMAGE_ENV, HOSTNAME: hostname, ...env })
    const start = ['env', '-i', '-C', `${PROGRAM}/bin`, ...variables.map(pair => pair.join('='))]
    return ['chroot', `--userspec=${user}`, '--groups=', root, ...start, ...command]
  }
}
