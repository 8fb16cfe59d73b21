/** The program of a broker's read threads. It loads little, because each has its own heap. */
import { serveReads } from '../platform/real/serveReads.ts'

await serveReads()
