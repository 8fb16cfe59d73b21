/** The command lines of docs/start/migration.md, on the machines of its example. */
import { cpSync, readdirSync, rmSync } from 'node:fs'
import type { MigrationStep } from '../../../src/protocol/index.ts'
import { linesOf } from '../../helpers/launcher.ts'
import { Links } from '../chaos/links.ts'
import { Machine, until } from '../operating/machines.ts'
import { Page, type Values } from '../operating/pages.ts'
import { settingsOf } from '../production/definition.ts'
import { IS_PRODUCTION, SERVER_ENV } from '../production/environment.ts'
import { ADMIN } from './source.ts'

export const NETWORK = '10.0.0'
const FILES = '/etc/ledgermq'
/** The programs do too little to repay the optimizing compiler. */
const FRUGAL_NODE = "export LEDGERMQ_NODE_OPTIONS='--no-opt --single-threaded-gc'"

export class Runbook {
  readonly page = new Page('../start/migration')
  /** It runs the name server and the clients. */
  readonly workstation: Machine
  /** 10.0.0.11 to 10.0.0.13 for RocketMQ, and 10.0.0.14 to 10.0.0.16 for the new group. */
  readonly old: Machine[]
  readonly members: Machine[]
  /** Lines that are added to the members' files. */
  settings = ''
  /** Whether the members reject plaintext that RocketMQ accepts, which needs `-f`. */
  isStricter = false

  static async open(directory: string): Promise<Runbook> {
    const links = new Links(NETWORK)
    await links.open()
    const machines: Machine[] = []
    for (let n = 0; n < 6; n++)
      machines.push(new Machine(directory, await links.addNode(`m${n}`), `m${n}`))
    const workstation = new Machine(directory, '10.0.0.1', null)
    await workstation.run('ip link set lo up')
    return new Runbook(workstation, machines)
  }

  private constructor(workstation: Machine, machines: Machine[]) {
    this.workstation = workstation
    this.old = machines.slice(0, 3)
    this.members = machines.slice(3)
    const keys = { '<admin account>': ADMIN.accessKey, '<its secret key>': ADMIN.secretKey }
    const profile = `${this.page.line('export LEDGERMQ_', keys)}\n${FRUGAL_NODE}`
    const tls = IS_PRODUCTION ? `export JAVA_OPT_EXT='${SERVER_ENV['JAVA_OPT_EXT']}'` : ''
    for (const machine of [workstation, ...machines]) machine.profile = `${profile}\n${tls}`
  }

  /** Runs a line of the page on the first new machine. Rejects unless its exit status is 0. */
  run(containing: string, values: Values = {}): Promise<string> {
    return this.members[0]!.run(this.page.line(containing, values))
  }

  /** Runs a step on the first new machine, whatever its exit status. */
  attempt(step: MigrationStep): ReturnType<Machine['attempt']> {
    const force = this.isStricter && step !== 'rollback' ? ' -f' : ''
    return this.members[0]!.attempt(this.page.line(`migrate ${step}`) + force)
  }

  /** Runs the check, and copies the files that it writes to the other machines. */
  async prepare(): Promise<string> {
    const [first, ...others] = this.members as [Machine, ...Machine[]]
    const report = await this.run('migrate check -b 10.0.0.11:10911 -m')
    const files = readdirSync(first.localize(FILES)).filter(name => name.endsWith('.conf'))
    for (const machine of others)
      cpSync(first.localize(FILES), machine.localize(FILES), { recursive: true })
    for (const name of files) {
      const generated = Object.entries(settingsOf(/n\d/.exec(name)?.[0] ?? 'n0', 'broker.conf'))
      const certificates = Object.fromEntries(
        generated.filter(([key]) => key.startsWith('raftTls'))
      )
      const text = `${first.read(`${FILES}/${name}`)}${this.settings}${linesOf(certificates)}`
      for (const machine of this.members) machine.write(`${FILES}/${name}`, text)
    }
    return report
  }

  /** Resolves to the check's output for an operator who has not set it up. */
  async checkWithoutTls(): Promise<string> {
    const line = this.page.line('migrate check -b 10.0.0.11:10911 -m', { [FILES]: 'unsecured' })
    const { output } = await this.members[0]!.attempt(`unset JAVA_OPT_EXT\n${line}`)
    return output
  }

  /** Starts the members with the given numbers. */
  async start(...numbers: number[]): Promise<void> {
    const start = async (n: number): Promise<void> => {
      const line = this.page.line('mqbroker -c /etc/ledgermq/broker-n0.conf', { n0: `n${n}` })
      const machine = this.members[n]!
      await machine.run('touch broker.log; cat broker.log >>earlier.log; rm broker.log')
      await machine.run(`${line.replace(/#.*/, '')} >broker.log 2>&1 &`)
      await until(`n${n} starts`, async () =>
        machine.read(`${machine.root}/broker.log`).includes('boot success')
      )
    }
    await Promise.all(numbers.map(start))
  }

  async stop(): Promise<void> {
    for (const machine of this.members) await machine.kill()
  }

  /** Stops the members, and deletes their stores and files. */
  async wipe(): Promise<void> {
    await this.stop()
    for (const machine of this.members)
      for (const path of ['/var/lib/ledgermq/store', FILES])
        rmSync(machine.localize(path), { recursive: true, force: true })
  }
}
