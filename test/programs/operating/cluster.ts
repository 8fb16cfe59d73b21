/** The cluster of "Three machines", set up from the release archive with the lines of that page. */
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync } from 'node:fs'
import { basename } from 'node:path'
import process from 'node:process'
import { compareText } from '../../../src/protocol/index.ts'
import { runInside } from '../chaos/isolation.ts'
import { Links } from '../chaos/links.ts'
import { Host, installRemoteShell } from './hosts.ts'
import { until } from './machines.ts'
import { Page, type Values } from './pages.ts'

const BROKER_CONF = '/etc/ledgermq/broker.conf'
const ARCHIVE = 'LEDGERMQ_ARCHIVE'

export const production = new Page('production')

/**
 * Runs this program again in namespaces, and resolves to its status. It builds the release archive,
 * unless LEDGERMQ_ARCHIVE names one.
 */
export function runWithArchive(): Promise<number> {
  if (process.env[ARCHIVE] !== undefined) return runInside()
  const output = execFileSync('scripts/release/archive.sh', { encoding: 'utf8' })
  return runInside(undefined, { [ARCHIVE]: output.trim().split('\n').at(-1)! })
}

export class Cluster {
  readonly links: Links
  readonly workstation: Host
  /** 10.0.0.11 to 10.0.0.14, or more. The first interface of each has an address that nobody reaches. */
  readonly machines: readonly [Host, Host, Host, Host, ...Host[]]

  static async open(directory: string, machineCount = 4): Promise<Cluster> {
    const links = new Links('10.0.0')
    await links.open()
    installRemoteShell(directory)
    const machines: Host[] = []
    for (let n = 0; n < machineCount; n++) {
      const address = await links.addNode(`m${n}`, `203.0.113.${11 + n}`)
      machines.push(new Host(directory, address, `m${n}`))
    }
    const workstation = new Host(directory, '10.0.0.1', null)
    const archive = process.env[ARCHIVE]!
    copyFileSync(archive, `${workstation.root}/home/${basename(archive)}`)
    // Each script has a new shell, without the page's PATH.
    mkdirSync(`${directory}/archive`)
    execFileSync('tar', ['-xzf', archive, '--strip-components=1', '-C', `${directory}/archive`])
    return new Cluster(links, workstation, machines)
  }

  private constructor(links: Links, workstation: Host, machines: Host[]) {
    this.links = links
    this.workstation = workstation
    this.machines = machines as never
  }

  /** Runs the first commands of the page. Resolves to their output when the cluster is healthy. */
  async setUp(values: Values = {}): Promise<string> {
    const output = await this.workstation.run(production.block('mqadmin init', values))
    await this.healthy()
    return output
  }

  /** Runs the loop of the page for these machines. Resolves to its output, also if it breaks off. */
  loop(machines: readonly Host[], options = ''): Promise<string> {
    const values = {
      '10.0.0.11 10.0.0.12 10.0.0.13': machines.map(({ address }) => address).join(' '),
      'install.sh ': `install.sh ${options} `
    }
    return this.workstation.run(
      production.block('scp', values).replace(/^(tar|mqadmin) .*\n/gm, '')
    )
  }

  /** Copies and installs the folders of machines. Rejects unless the script succeeds on each. */
  async install(machines: Host | readonly Host[], options = ''): Promise<string> {
    const all = [machines].flat()
    const output = await this.loop(all, options)
    if (output.match(/^This machine is (ready|installed)/gm)?.length !== all.length)
      throw new Error(output)
    return output
  }

  /** Removes LedgerMQ from a machine, with its data and its folder on the workstation. */
  async discard(machine: Host): Promise<void> {
    await machine.kill()
    await machine.run('/opt/ledgermq/scripts/install.sh --remove')
    await machine.run('rm -r /etc/ledgermq /var/lib/ledgermq')
    await this.workstation.run(`rm -r prod/${machine.address}`)
  }

  /** Changes the lines of a machine's broker.conf. */
  edit(machine: Host, change: (text: string) => string): void {
    machine.write(BROKER_CONF, change(machine.read(BROKER_CONF)))
  }

  /** Waits until `mqadmin check` finds no problem. */
  async healthy(): Promise<void> {
    await until('a healthy cluster', () => this.workstation.run(production.block('mqadmin check ')))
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
