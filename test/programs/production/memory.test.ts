// tier: thorough (starts processes that fill their memory)
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import t from 'tap'
import { until } from '../operating/machines.ts'
import { createCgroup, MemoryLimits, removeCgroup } from './memory.ts'

const skip = process.platform !== 'linux' && 'needs Linux'
const LIMIT_BYTES = 96 * 2 ** 20
const FILLS_AT_INPUT = `console.log()
process.stdin.on('data', () => (globalThis.kept = Buffer.alloc(${LIMIT_BYTES}, 1)))`

for (const [how, create] of [
  ['in a cgroup where there is one', createCgroup],
  ['without a cgroup', () => null]
] as const)
  t.test(`a child process that reaches the limit fails the run, ${how}`, { skip }, async t => {
    const cgroup = create()
    const limits = new MemoryLimits(cgroup)
    const supervised = ['sh', '-c', '"$@"; cat', 'sh', process.execPath, '-e', FILLS_AT_INPUT]
    const child = limits.start('n0', LIMIT_BYTES, prefix =>
      spawn('env', [...prefix, ...supervised])
    )
    t.teardown(async () => {
      child.stdin!.end()
      if (cgroup !== null) await removeCgroup(cgroup)
    })
    await once(child.stdout!, 'data')
    t.doesNotThrow(() => limits.check())
    child.stdin!.write('\n')
    const check = async () => limits.check()
    const error = await until('the limit', () => check().catch(String))
    t.match(error, 'n0 has reached its memory limit of 96 MiB')
  })
