/**
 * Plays seeds of the order checker, and ends with status 1 if one fails:
 *
 *   node build/test/programs/sim/keyOrder/main.js [FIRST..LAST]
 */
import process from 'node:process'
import { runSeeds } from './run.ts'

const [first = 1, last = first] = (process.argv[2] ?? '1..10000').split('..').map(Number)
const { failure, reached } = await runSeeds(first, last)
const cases = Array.from(reached, ([name, count]) => `${count} ${name}`).join(', ')
console.log(failure ?? `seeds ${first} to ${last} held: ${cases}`)
process.exitCode = failure === null ? 0 : 1
