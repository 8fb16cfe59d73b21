/** The cluster of "Three machines, step by step", set up with the lines of that page. */
import { readFileSync } from 'node:fs'
import { compareText } from '../../../src/protocol/index.ts'
import { Links } from '../chaos/links.ts'
import { installRemoteShell, Machine, until } from './machines.ts'
import type { Page } from './pages.ts'

const BROKER_CONF = '/etc/ledgermq/broker.conf'
const ENVIRONMENT = '/etc/ledgermq/environment'
const PASSWORDS = { '<a long password>': 'password-of-admin', '<another one>': 'password-of-inner' }
/** The page tells its readers to list every address. A fourth machine is needed later. */
const ADDRESSES = { 'IP:10.0.0.13': 'IP:10.0.0.13,IP:10.0.0.14' }
/** Keeps the test quick on a small disk. */
const SMALL = 'mappedFileSizeCommitLog=8388608\n'

export class Cluster {
  readonly links: Links
  readonly workstation: Machine
  /** 10.0.0.11 to 10.0.0.14. */
  readonly machines: readonly [Machine, Machine, Machine, Machine]
  readonly #page: Page

  static async open(directory: string, production: Page): Promise<Cluster> {
    const links = new Links('10.0.0')
    await links.open()
    installRemoteShell(directory)
    const machines: Machine[] = []
    for (const name of ['m0', 'm1', 'm2', 'm3'])
      machines.push(new Machine(directory, await links.addNode(name), name))
    return new Cluster(links, new Machine(directory, '10.0.0.1', null), machines, production)
  }

  private constructor(links: Links, workstation: Machine, machines: Machine[], page: Page) {
    this.links = links
    this.workstation = workstation
    this.machines = machines as never
    this.#page = page
  }

  /** Runs steps 1 to 6. */
  async setUp(): Promise<void> {
    const { workstation } = this
    const page = this.#page
    await workstation.run('ip link set lo up')
    await workstation.run(page.block('raftCertificates', ADDRESSES))
    const members = this.machines.slice(0, 3)
    for (const [n, machine] of members.entries()) await this.install(machine, `n${n}`)
    await Promise.all(members.slice(0, 2).map(machine => machine.start('namesrv')))
    await Promise.all(members.map(machine => machine.start('broker')))
    const steps = page.block('mqadmin context prod')
    workstation.profile = steps.slice(0, steps.indexOf('\nmqadmin'))
    await workstation.run(
      'echo password-of-admin >admin-password.txt; echo of-shop >shop-password.txt'
    )
    await workstation.run(page.line('mqadmin context prod'))
    await this.healthy()
    await workstation.run(steps)
  }

  /** Installs the files of the install script on a machine, and edits them for a member. */
  async install(machine: Machine, id: string): Promise<void> {
    const page = this.#page
    const script = readFileSync('scripts/install.sh', 'utf8')
    const fileOf = (name: string) =>
      new RegExp(`keep ${name} <<'END'\\n([^]*?)END`).exec(script)![1]!
    if (!/^n[012]$/.test(id))
      await this.workstation.run(page.line('raftCertificates', { 'n0,n1,n2': id }))
    const copy = page.block('raftCertificates', {
      n0: id,
      'ssh 10.0.0.11': `ssh ${machine.address}`
    })
    await this.workstation.run(`cd ~/mq-certificates\n${copy.slice(copy.indexOf('tar -c'))}`)
    const accounts = page.block('raftTlsKeyPath', { ...PASSWORDS, n0: id })
    const group = fileOf('broker.conf')
      .replace(/^#(?=\w+=)/gm, '')
      .replace('dLegerSelfId=n0', `dLegerSelfId=${id}`)
    machine.write(BROKER_CONF, group + accounts + SMALL)
    const passwords = accounts.match(/^.*password-of.*\n/gm)!.join('')
    machine.write('/etc/ledgermq/namesrv.conf', fileOf('namesrv.conf') + passwords)
    machine.write('/etc/ledgermq/tls.properties', page.block('tls.server.keyPath'))
    const tls = page.block('-Dtls.server.mode=enforcing')
    const nameServers = page.line('NAMESRV_ADDR=10')
    const environment = fileOf('environment').replace(/^NAMESRV_ADDR=.*/m, nameServers)
    machine.write(ENVIRONMENT, environment + tls)
    machine.profile = machine.localize(`export ${tls.replace('="', '="-Dtls.enable=true ')}`)
  }

  /** Changes the lines of a machine's broker.conf. */
  edit(machine: Machine, change: (text: string) => string): void {
    machine.write(BROKER_CONF, change(machine.read(BROKER_CONF)))
  }

  /** Waits until `mqadmin check` finds no problem. */
  async healthy(): Promise<void> {
    await until('a healthy cluster', () => this.workstation.run('mqadmin check'))
  }

  /** Waits until `mqadmin check` reports something, and returns its output. */
  reports(pattern: RegExp): Promise<string> {
    return until(`check reports ${pattern}`, async () => {
      const { output } = await this.workstation.attempt('mqadmin check')
      if (!pattern.test(output)) throw new Error(output)
      return output
    })
  }

  async send(body: string): Promise<void> {
    await until('a send', () =>
      this.workstation.run(`mqadmin sendMessage -t Orders -p '"${body}"'`)
    )
  }

  /** Returns the bodies in the topic Orders. */
  async bodies(): Promise<string[]> {
    const text = await this.workstation.run('mqadmin printMsg -t Orders')
    return [...text.matchAll(/BODY: "(\S+)"/g)].map(([, body]) => body!).sort(compareText)
  }
}
