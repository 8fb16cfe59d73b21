import type { StoreTables } from '../../src/store/index.ts'
import type { ValueTables } from '../../src/store/values/table.ts'

/** Sets a value in memory only, so that many large ones can share one string. null removes it. */
export function setValue(
  tables: StoreTables,
  namespace: string,
  key: string,
  value: string | null
): void {
  const { valueTable } = tables as unknown as ValueTables
  valueTable.put(namespace, key, value)
  // Keeps it out of the next checkpoint.
  valueTable.save([])
}
