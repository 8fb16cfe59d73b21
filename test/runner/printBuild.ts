/** Prints the option of scripts/build.sh that test files need: `printBuild.js FILE …`. */
import process from 'node:process'
import { neededBuild } from './neededBuild.ts'

console.log(neededBuild(process.argv.slice(2)))
