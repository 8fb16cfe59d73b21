/** `npm run docs:reference` */
import { writeFileSync } from 'node:fs'
import { referencePages } from '../../docs/reference.ts'

for (const [path, generate] of Object.entries(referencePages)) writeFileSync(path, generate())
