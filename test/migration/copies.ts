import type { Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import type { Broker } from '../../src/broker/index.ts'
import { STORE_COMMANDS } from '../../src/launch/commands/storeCommands.ts'
import { type Platform, pause } from '../../src/platform/index.ts'
import { platform, type Settings, startBroker, until } from '../broker/helpers.ts'

/** Returns the settings of a group that copies the master or the DLedger group at some addresses. */
export function copySettings(rocketmqMaster: string): Settings {
  return {
    rocketmqMaster,
    brokerClusterName: 'DefaultCluster',
    brokerName: 'broker-a',
    shutdownGraceSeconds: '0'
  }
}

/** Starts such a group of one broker. */
export function copyOf(t: Test, rocketmqMaster: string, more: Settings = {}): Promise<Broker> {
  return startBroker(t, { ...copySettings(rocketmqMaster), ...more })
}

/** Resolves when the copy has all messages of the master. */
export async function caughtUp(broker: Broker): Promise<void> {
  await until(() => broker.migration?.isCopying === true && broker.term.isActive)
  for (;;) {
    const status = await broker.migration!.status()
    if (status !== null && broker.migration!.problem === null && status.position >= status.end)
      return
    await pause(platform.clock, 5)
  }
}

/** Returns what the command prints. */
export async function mqadmin(...line: string[]): Promise<string> {
  return (await attempt(...line)).text
}

/** Returns the command's exit status, and what it prints. */
export function attempt(...line: string[]): ReturnType<typeof attemptOn> {
  return attemptOn(platform, ...line)
}

export async function attemptOn(
  platform: Platform,
  ...line: string[]
): Promise<{ status: number; text: string }> {
  let text = ''
  const print = (part: string): void => {
    text += part
  }
  const io = { platform, env: {}, stdout: print, stderr: print }
  const status = await runMqadmin(line, io, STORE_COMMANDS)
  return { status, text }
}

/** Topics that RocketMQ keeps for itself. */
const own = /^(RMQ_SYS_TRANS|rmq_sys_)/

/** Returns the queues of the copy that end elsewhere than those of the original. */
export function differences(broker: Broker, { ends }: { ends: Map<string, number> }): string[] {
  return [...ends].flatMap(([name, end]) => {
    const [topic = '', queueId] = name.split('/')
    const found = broker.store.queues.maxOffset(topic, Number(queueId))
    return own.test(topic) || found === end ? [] : [`${name}: ${found}, not ${end}`]
  })
}
