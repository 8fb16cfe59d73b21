import asyncHooks, { type AsyncHook } from 'node:async_hooks'
import { syncBuiltinESMExports } from 'node:module'

/**
 * Loaded before tap, which follows every promise to find the test that an uncaught error belongs to:
 * up to a quarter of the CPU time of a test. Without that, such an error ends the process with its
 * stack, and `runTests.ts` names the file.
 */
const unused: AsyncHook = { enable: () => unused, disable: () => unused }
asyncHooks.createHook = () => unused
syncBuiltinESMExports()
