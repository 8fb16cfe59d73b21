/** Runs mqadmin against a test's cluster, with files in a directory of its own. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { newDirectory, platform, type Settings } from '../../broker/helpers.ts'
import { type Cluster, startCluster } from '../../client/cluster.ts'

export interface Outcome {
  status: number
  out: string
  err: string
}

export class Operator {
  readonly directory: string = newDirectory()
  /** Receives each part of the output as it is printed. */
  onOutput: (text: string) => void = () => {}
  readonly #env: Record<string, string>

  constructor(nameServer: string, account?: readonly [name: string, password: string]) {
    mkdirSync(this.directory, { recursive: true })
    this.#env = {
      NAMESRV_ADDR: nameServer,
      HOME: this.directory,
      TMPDIR: this.directory,
      ...(account && { LEDGERMQ_ACCESS_KEY: account[0], LEDGERMQ_SECRET_KEY: account[1] })
    }
  }

  write(name: string, content: string | Buffer): void {
    writeFileSync(join(this.directory, name), content)
  }

  read(name: string): string {
    return readFileSync(join(this.directory, name), 'utf8')
  }

  /** Runs a command line, in which `DIR` stands for the directory. */
  async run(line: string, input = ''): Promise<Outcome> {
    const [out, err]: [string[], string[]] = [[], []]
    const words = line.split(' ').map(word => word.replace('DIR', this.directory))
    const status = await runMqadmin(words, {
      stdout: text => {
        out.push(text)
        this.onOutput(text)
      },
      stderr: text => void err.push(text),
      stdin: (async function* () {
        yield Buffer.from(input)
      })(),
      env: this.#env,
      platform
    })

    return {
      status,
      out: out.join(''),
      err: err.join('').replaceAll(`${this.directory}/`, '')
    }
  }

  /** Returns the output of a command that must succeed. */
  async output(line: string): Promise<string> {
    const { status, out, err } = await this.run(line)
    if (status !== 0) throw new Error(`${line}: ${out}${err}`)
    return out
  }

  apply(content: string | Buffer, options = ''): Promise<Outcome> {
    this.write('cluster.yml', content)
    return this.run(`apply -f DIR/cluster.yml ${options}`.trim())
  }

  /** Returns the output of applying a file, which must succeed. */
  applied(content: string, options = ''): Promise<string> {
    this.write('cluster.yml', content)
    return this.output(`apply -f DIR/cluster.yml ${options}`.trim())
  }
}

/** Starts the broker groups `b` and `c` of the cluster `C`. */
export async function twoGroups(
  t: Test,
  settings: Settings = {}
): Promise<[Operator, Cluster, Cluster]> {
  const first = await startCluster(t, 1, settings)
  await first.settled()
  const second = await startCluster(t, 1, {
    ...settings,
    namesrvAddr: first.nameServer,
    brokerName: 'c'
  })
  while ((await first.admin.leaders('C')).length < 2)
    await new Promise(done => setTimeout(done, 20))
  return [new Operator(first.nameServer), first, second]
}
