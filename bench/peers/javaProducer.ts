import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readFile, rename, rm } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import type { Load } from '../harness/options.ts'
import { costs, cpuOf, watchedProcesses } from '../harness/processes.ts'
import { type Security, USER } from '../harness/security.ts'
import { Children, makeDirectory, pidArgs, type Target } from '../harness/system.ts'
import { isLevel } from '../harness/warmUp.ts'
import type { Report } from '../loads/window.ts'
import { CLIENT_VERSION, JAVA_17_FLAGS, mavenCache, resolveClassPath } from './rocketmq.ts'

const exec = promisify(execFile)
const MAIN = 'org.apache.rocketmq.example.benchmark.Producer'
const PACKAGE = 'example/src/main/java/org/apache/rocketmq/example/benchmark'
const SOURCES = ['Producer.java', 'AclClient.java'].map(name => `${PACKAGE}/${name}`)
const REPOSITORY = 'https://github.com/apache/rocketmq.git'
const TAG = `rocketmq-all-${CLIENT_VERSION}`
const HEAP = '1g'
/** It prints what it sent in the ten seconds before. */
const SECONDS_PER_LINE = 10
const LEVEL_LINES = 2
const WARM_UP_LINES_MAX = 15
const CHECK_MS = 50
/** The first line appears after ten or twenty seconds. */
const LINE_TIMEOUT_MS = 60_000

/**
 * The class path of the original's benchmark producer, or why there is none. Maven Central has no `rocketmq-example`, so two
 * source files are taken from the project's repository (ROCKETMQ_GIT for another copy of it) and compiled; kept in the cache.
 */
export async function resolveProducer(): Promise<{ text: string } | { reason: string }> {
  const libraries = await resolveClassPath(CLIENT_VERSION)
  if ('reason' in libraries) return libraries
  const classes = join(mavenCache(CLIENT_VERSION), 'producer-classes')
  const compiled = join(classes, `${MAIN.replaceAll('.', '/')}.class`)
  const text = [classes, libraries.text].join(delimiter)
  if (await readFile(compiled).catch(() => null)) return { text }
  const sources = await mkdtemp(join(mavenCache(CLIENT_VERSION), 'sources-'))
  try {
    const url = process.env['ROCKETMQ_GIT'] ?? REPOSITORY
    const shallow = ['--depth', '1', '--filter=blob:none', '--no-checkout']
    await exec('git', ['clone', '-q', ...shallow, '--branch', TAG, url, sources])
    await exec('git', ['-C', sources, 'checkout', '-q', TAG, '--', ...SOURCES])
    // Uses a temporary location until complete: an interrupted compiler leaves partial output.
    const unfinished = join(sources, 'classes')
    await mkdir(unfinished)
    const files = SOURCES.map(source => join(sources, source))
    await exec('javac', ['-nowarn', '-d', unfinished, '-cp', libraries.text, ...files])
    await rename(unfinished, classes)
    return { text }
  } catch (error) {
    const { path, code, stderr } = error as { path?: string; code?: string; stderr?: string }
    if (code === 'ENOENT') return { reason: `no ${path} on the PATH` }
    return { reason: `its source cannot be had or compiled: ${stderr?.trim() ?? error}` }
  } finally {
    await rm(sources, { recursive: true, force: true })
  }
}

/** Content of one of its lines. */
export interface ProducerLine {
  sendsPerSecond: number
  /** Since its start. */
  refused: number
}

/** Parses all of its lines that report a number of sends. */
export function producerLines(output: string): ProducerLine[] {
  const line =
    /^Current Time: .*Send TPS: (\d+) Max RT\(ms\): .*Send Failed: (\d+) Response Failed: (\d+)$/gm
  return [...output.matchAll(line)].map(([, sends, failed, rejected]) => ({
    sendsPerSecond: Number(sends),
    refused: Number(failed) + Number(rejected)
  }))
}

/** Runs it until its rate is level, then for as many lines as the seconds need. It has a thread for each of the load's `inflight`. Its latencies are means, and are left out. */
export async function measureProducer(
  classPath: string,
  target: Target,
  { topic, sizeBytes, inflight: threads }: Load,
  seconds: number,
  security: Security = 'open'
): Promise<Report> {
  const directory = await makeDirectory('producer')
  const children = new Children()
  try {
    const file = join(directory, 'out')
    const java = [`-Xms${HEAP}`, `-Xmx${HEAP}`, ...JAVA_17_FLAGS, `-Duser.home=${directory}`]
    const load = ['-n', target.nameServer, '-t', topic, '-s', `${sizeBytes}`, '-w', `${threads}`]
    if (security !== 'open') load.push('-a', 'true', '-ak', USER.accessKey, '-sk', USER.secretKey)
    if (security === 'tls') java.push('-Dtls.enable=true')
    const child = children.spawn('java', [...java, '-cp', classPath, MAIN, ...load], file)
    const pids = pidArgs(target.leaderPid, target.followerPids).filter(word => word !== '--pid')
    const watched = watchedProcesses(pids, String(child.pid))
    const lines = async (count: number): Promise<ProducerLine[]> => {
      const deadlineMs = performance.now() + LINE_TIMEOUT_MS + count * SECONDS_PER_LINE * 1000
      for (;;) {
        const output = await readFile(file, 'utf8')
        const logged = producerLines(output)
        if (logged.length >= count) return logged
        if (child.exitCode !== null || performance.now() > deadlineMs) {
          throw new Error(`the Java producer gave ${logged.length} of ${count} lines:\n${output}`)
        }
        await new Promise(resolve => setTimeout(resolve, CHECK_MS))
      }
    }
    let first: ProducerLine[] = []
    let rates: number[] = []
    while (!isLevel(rates, LEVEL_LINES) && first.length < WARM_UP_LINES_MAX) {
      first = await lines(first.length + 1)
      rates = first.map(line => line.sendsPerSecond)
    }
    const level = isLevel(rates, LEVEL_LINES)
    const warmUp = { seconds: first.length * SECONDS_PER_LINE, rates, level }
    const before = cpuOf(watched)
    const counted = (await lines(first.length + Math.ceil(seconds / SECONDS_PER_LINE))).slice(
      first.length
    )
    const rate = counted.reduce((sum, line) => sum + line.sendsPerSecond, 0) / counted.length
    const rejected = counted.at(-1)!.refused - first.at(-1)!.refused
    return {
      messagesPerSecond: Math.round(rate),
      refused: rejected,
      warmUp,
      ...(rejected > 0 ? { lastRejection: 'the producer does not say why' } : {}),
      ...costs(watched, before, rate * counted.length * SECONDS_PER_LINE)
    }
  } finally {
    await children.stop()
    await rm(directory, { recursive: true, force: true })
  }
}
