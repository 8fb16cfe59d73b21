/** The cluster of "Three machines, step by step", set up with the lines of that page. */
import { compareText } from '../../../src/protocol/index.ts'
import { Links } from '../chaos/links.ts'
import {
  brokerFile,
  certificateCommands,
  installedFile,
  nameServerFile,
  OPERATOR,
  operatorProfile,
  productionPage as page,
  tlsFile,
  tlsVariable
} from '../production/definition.ts'
import { installRemoteShell, Machine, until } from './machines.ts'

const BROKER_CONF = '/etc/ledgermq/broker.conf'
const ENVIRONMENT = '/etc/ledgermq/environment'
/** Keeps the test quick on a small disk. */
const SMALL = 'mappedFileSizeCommitLog=8388608\n'

export class Cluster {
  readonly links: Links
  readonly workstation: Machine
  /** 10.0.0.11 to 10.0.0.14. */
  readonly machines: readonly [Machine, Machine, Machine, Machine]

  static async open(directory: string): Promise<Cluster> {
    const links = new Links('10.0.0')
    await links.open()
    installRemoteShell(directory)
    const machines: Machine[] = []
    for (const name of ['m0', 'm1', 'm2', 'm3'])
      machines.push(new Machine(directory, await links.addNode(name), name))
    return new Cluster(links, new Machine(directory, '10.0.0.1', null), machines)
  }

  private constructor(links: Links, workstation: Machine, machines: Machine[]) {
    this.links = links
    this.workstation = workstation
    this.machines = machines as never
  }

  /** Runs steps 1 to 6. */
  async setUp(): Promise<void> {
    const { workstation } = this
    await workstation.run('ip link set lo up')
    const addresses = this.machines.map(({ address }) => address)
    await workstation.run(certificateCommands(['n0', 'n1', 'n2'], addresses))
    const members = this.machines.slice(0, 3)
    for (const [n, machine] of members.entries()) await this.install(machine, `n${n}`)
    await Promise.all(members.slice(0, 2).map(machine => machine.start('namesrv')))
    await Promise.all(members.map(machine => machine.start('broker')))
    workstation.profile = operatorProfile()
    await workstation.run(
      `echo ${OPERATOR.secretKey} >admin-password.txt; echo of-shop >shop-password.txt`
    )
    await workstation.run(page.line('mqadmin context prod'))
    await this.healthy()
    await workstation.run(page.block('mqadmin context prod'))
  }

  /** Installs the files of the install script on a machine, and edits them for a member. */
  async install(machine: Machine, id: string): Promise<void> {
    if (!/^n[012]$/.test(id))
      await this.workstation.run(page.line('raftCertificates', { 'n0,n1,n2': id }))
    const copy = page.block('raftCertificates', {
      n0: id,
      'ssh 10.0.0.11': `ssh ${machine.address}`
    })
    await this.workstation.run(`cd ~/mq-certificates\n${copy.slice(copy.indexOf('tar -c'))}`)
    machine.write(BROKER_CONF, brokerFile(id) + SMALL)
    machine.write('/etc/ledgermq/namesrv.conf', nameServerFile())
    machine.write('/etc/ledgermq/tls.properties', tlsFile())
    const tls = tlsVariable()
    const nameServers = page.line('NAMESRV_ADDR=10')
    const environment = installedFile('environment').replace(/^NAMESRV_ADDR=.*/m, nameServers)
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
