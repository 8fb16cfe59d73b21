/** Machines on which the install script runs unchanged: each has its own /etc, /opt and /var/lib. */
import { execFileSync } from 'node:child_process'
import {
  copyFileSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync
} from 'node:fs'
import process from 'node:process'
import { isRunning, Machine, until } from './machines.ts'

/** Directories that differ between machines. */
const OWN_PATHS = ['/etc', '/opt', '/var/lib', '/usr/local/sbin']
const SYSTEM_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
/** Where `systemctl.sh` keeps the services' process ids and output. */
const UNITS = '/var/lib/units'
export const STARTED = /boot success|dashboard is at|startup successfully|gateway is up/

/** Scripts run in `/home` below `root`, with the programs of the release archive. */
export class Host extends Machine {
  readonly #directory: string
  readonly #isWorkstation: boolean

  /** `namespace` is null for the operator's workstation. Needs `installRemoteShell`. */
  constructor(directory: string, address: string, namespace: string | null) {
    super(directory, address, namespace)
    const { root } = this
    this.#directory = directory
    this.#isWorkstation = namespace === null
    for (const path of ['/home', ...OWN_PATHS, UNITS]) mkdirSync(root + path, { recursive: true })
    if (namespace === null) {
      this.profile = `cd home; PATH=${directory}/archive/bin:$PATH`
      return
    }
    execFileSync('cp', ['-a', '/etc', root])
    for (const path of ['etc', 'var/lib']) rmSync(`${root}/${path}/ledgermq`, { recursive: true })
    linkSync(`${directory}/node`, `${root}/usr/local/sbin/node`)
    copyFileSync('test/programs/operating/systemctl.sh', `${root}/usr/local/sbin/systemctl`)
    const mounts = OWN_PATHS.map(path => `mount --bind ${root}${path} ${path}`).join('\n')
    const path = `${SYSTEM_PATH}:/opt/ledgermq/bin:${directory}/bin`
    const inside = `${mounts}\ncd ${root}/home\nPATH=${path} exec "$@"`
    const enter = `exec ip netns exec ${namespace} sh -ec '${inside}' sh "$@"`
    writeFileSync(`${root}/enter`, `#!/bin/sh\n${enter}\n`, { mode: 0o755 })
  }

  override localize(text: string): string {
    return text.replaceAll(' /backups', ` ${this.#directory}/backups`)
  }

  override read(path: string): string {
    return readFileSync(this.root + path, 'utf8')
  }

  override write(path: string, text: string): void {
    writeFileSync(this.root + path, text)
  }

  /** Returns the names of the running services, without `ledgermq-`. */
  services(): string[] {
    return [...this.servers()].filter(([, group]) => isRunning(group)).map(([name]) => name)
  }

  /** Returns a service's output since its last start. */
  journal(service: string): string {
    return this.read(`${UNITS}/ledgermq-${service}.log`)
  }

  /** Resolves to true when a service has started, and to false if it has ended instead. */
  async hasStarted(service: string, sign = STARTED): Promise<boolean> {
    const hasEnded = (): boolean => !isRunning(this.servers().get(service)!)
    await until(service, async () => hasEnded() || sign.test(this.journal(service)))
    return !hasEnded()
  }

  /** Starts a service, and waits until it has started. */
  async start(service: string): Promise<void> {
    await this.run(`systemctl start ledgermq-${service}`)
    if (!(await this.hasStarted(service))) throw new Error(this.journal(service))
  }

  protected override servers(): Map<string, number> {
    const servers = super.servers()
    for (const file of readdirSync(this.root + UNITS)) {
      const name = /^ledgermq-([\w@-]+)\.pid$/.exec(file)?.[1]
      if (name !== undefined) servers.set(name, Number(this.read(`${UNITS}/${file}`)))
    }
    return servers
  }

  protected override prefix(): string[] {
    return this.#isWorkstation ? [] : [`${this.root}/enter`]
  }
}

/** Installs stand-ins for the programs that would need real machines. */
export function installRemoteShell(directory: string): void {
  const programs = {
    // ssh -t HOST COMMAND
    ssh: `exec ${directory}/$2/enter sh -c "$3"`,
    // scp -r FILE FILE HOST:
    scp: `exec cp -r "$2" "$3" ${directory}/\${4%:}/home`,
    sudo: 'exec "$@"'
  }
  mkdirSync(`${directory}/bin`)
  for (const [name, line] of Object.entries(programs))
    writeFileSync(`${directory}/bin/${name}`, `#!/bin/sh\n${line}\n`, { mode: 0o755 })
  copyFileSync(process.execPath, `${directory}/node`)
  mkdirSync('/run/systemd/system', { recursive: true })
}
