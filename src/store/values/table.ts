/** The key-value space for state that needs no commands of its own. Use it through `ValueMap`. */
import type { QuotaUsage, QuotaUsageView } from '../state/quotaUsage.ts'
import { command, type Table } from '../state/table.ts'
import { DiskValues, type DiskValuesView, isOnDisk } from './diskValues.ts'
import { type OwnerOf, VALUE_RECORD, ValueTable } from './values.ts'

export interface ValuesView {
  /** Returns the encoded values of a namespace; none if it `isOnDisk`. */
  values(namespace: string): ReadonlyMap<string, string>
  /**
   * Returns the size in characters of the keys and values in each namespace whose name is `family`
   * up to its last colon, keyed by the rest of the name.
   */
  valueUsage(family: string): QuotaUsageView & Pick<QuotaUsage, 'owners'>
  /** Returns the number of a namespace's keys by owner. A namespace has only one `ownerOf`. */
  valueCounts(namespace: string, ownerOf: OwnerOf): QuotaUsageView
}

export interface ValueTables {
  readonly valueTable: ValueTable
}

export interface Own extends ValueTables {
  readonly diskValues: DiskValues
}

export interface ValueChange {
  /** The namespace. This name is part of the log's format. */
  room: string
  key: string
  /** null removes the value. */
  value: string | null
}

export const valueTable = {
  create: (): Own => ({ valueTable: new ValueTable(), diskValues: new DiskValues() }),
  view: ({ valueTable, diskValues }): ValuesView & { readonly diskValues: DiskValuesView } => ({
    diskValues,
    values: namespace => valueTable.of(namespace),
    valueUsage: family => valueTable.usage(family),
    valueCounts: (namespace, ownerOf) => valueTable.counts(namespace, ownerOf)
  }),
  commands: {
    putValue: command({
      number: 12,
      sets: 'values',
      apply({ valueTable, diskValues }: Own, { room, key, value }: ValueChange) {
        if (!isOnDisk(room)) return valueTable.put(room, key, value)
        diskValues.put(room, key, value)
        return true
      }
    })
  },
  records: {
    [VALUE_RECORD]: {
      load({ valueTable, diskValues }, key, value) {
        if (!diskValues.load(key, value)) valueTable.load(key, value)
      }
    }
  },
  unsaved: ({ valueTable }) => valueTable.changes,
  save({ valueTable, diskValues }, into) {
    valueTable.save(into)
    diskValues.save(into)
  },
  saved: ({ diskValues }) => diskValues.saved()
} satisfies Table<Own>
