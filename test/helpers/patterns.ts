/** Pattern of an empty list for `t.match` and its relatives, to which `[]` means any list. */
export const NO_ITEMS = { length: 0 }
