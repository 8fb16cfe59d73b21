/** Broker configuration that all members share. Record: B key → text. */
import { RecordMap } from '../state/recordMap.ts'
import { command, type EntryInfo, type Table } from '../state/table.ts'
import type { DataVersion } from '../state/types.ts'
import { advance, newVersion } from './version.ts'

const RECORD = 'B'

export interface BrokerConfigView {
  readonly brokerConfig: ReadonlyMap<string, string>
  readonly brokerConfigVersion: Readonly<DataVersion>
}

export interface Own {
  readonly configRecords: RecordMap<string>
  readonly brokerConfigVersion: DataVersion
}

function putBrokerConfig(
  { configRecords, brokerConfigVersion }: Own,
  { entries }: { entries: Readonly<Record<string, string | null>> },
  { timeMs }: EntryInfo
): boolean {
  let any = false
  for (const [key, value] of Object.entries(entries)) {
    if ((configRecords.entries.get(key) ?? null) === value) continue
    if (value === null) configRecords.delete(key)
    else configRecords.set(key, value)
    any = true
  }
  return any && advance(brokerConfigVersion, timeMs)
}

export const brokerConfigTable = {
  create: (): Own => ({
    configRecords: new RecordMap<string>(RECORD, {
      encode: text => Buffer.from(text),
      decode: bytes => bytes.toString('utf8')
    }),
    brokerConfigVersion: newVersion()
  }),
  view: ({ configRecords, brokerConfigVersion }): BrokerConfigView => ({
    brokerConfig: configRecords.entries,
    brokerConfigVersion
  }),
  commands: {
    /** Sets keys; null removes one. */
    putBrokerConfig: command({ number: 11, apply: putBrokerConfig, sets: 'brokerConfig' })
  },
  records: {
    [RECORD]: { load: ({ configRecords }, key, value) => configRecords.load(key, value) }
  },
  save: ({ configRecords }, into) => configRecords.save(into)
} satisfies Table<Own>
