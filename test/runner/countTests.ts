/** Prints the failures and totals of TAP reports: `countTests.js FILE …`. */
import process from 'node:process'
import { printTotals } from './totals.ts'

process.exitCode = printTotals(process.argv.slice(2)) ? 0 : 1
