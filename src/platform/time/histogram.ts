export { createHistogram, type Histogram } from 'node:perf_hooks'
