/** The command of feature level 1. Every log has it, even if no light message queue follows. */
import { command, type Table } from '../state/table.ts'

export interface Needs {
  readonly light: { isOn: boolean }
}

export const levelTable = {
  commands: {
    /** From here on, messages are added to the light message queues that they name. */
    beginLight: command({
      number: 50,
      apply({ light }: Needs, _: object) {
        if (light.isOn) return false
        light.isOn = true
        return true
      }
    })
  }
} satisfies Table<Needs>
