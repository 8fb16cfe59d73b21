import type { Platform } from '../../platform/index.ts'

/** Client options that sign requests; empty if there are no credentials. */
export interface ToolCredentials {
  accessKey?: string
  secretKey?: string
  onBehalfOf?: string
  /** The cluster in which the console acts. */
  onlyCluster?: string | undefined
}

/** Receives text for output. */
export type TextSink = (text: string) => void

/** Input and output of a command. */
export interface CommandIo {
  readonly stdout: TextSink
  readonly stderr: TextSink
  readonly env: Readonly<Record<string, string | undefined>>
  readonly platform: Platform
  readonly stdin?: AsyncIterable<Buffer>
  /** Whether stderr is a terminal, which can show a progress bar. Default false. */
  readonly isTerminal?: boolean
  /** Whether stdout is a terminal. Default false. */
  readonly isStdoutTerminal?: boolean
  /** Default: those of conf/tools.yml below ROCKETMQ_HOME. */
  readonly credentials?: ToolCredentials
}
