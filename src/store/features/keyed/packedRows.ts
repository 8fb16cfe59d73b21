/** Rows in a page. A change moves the later ones, so a page has no gaps and needs no compaction. */
const PAGE_ROWS = 64
/** A page begins with the u32 start of each row, and the end of the last. */
const HEAD_BYTES = 4 * (PAGE_ROWS + 1)
const SPARE_BYTES = 512
/** A page of this size is not worth shrinking. */
const SMALL_PAGE_BYTES = 4_096
/** First byte of a field. A lower one is the number itself. */
const [UINT16, UINT32, UINT48, DOUBLE, ABSENT] = [251, 252, 253, 254, 255]
const NUMBER_BYTES_MAX = 9

export type Field = number | string | undefined

interface Page {
  readonly bytes: Buffer
  readonly view: DataView
  readonly starts: Uint32Array
}

/** Reads the fields of a row in their order. It is valid until the next change of any row. */
export class RowReader {
  readonly #page: Buffer
  readonly #view: DataView
  readonly #end: number
  #at: number

  constructor(page: Page, start: number, end: number) {
    this.#page = page.bytes
    this.#view = page.view
    this.#at = start
    this.#end = end
  }

  get hasMore(): boolean {
    return this.#at < this.#end
  }

  number(): number {
    const first = this.#page[this.#at++]!
    if (first < UINT16) return first
    const at = this.#at
    const view = this.#view
    this.#at += 2 * (first - UINT16 + 1)
    if (first === UINT16) return view.getUint16(at, true)
    if (first === DOUBLE) return view.getFloat64(at, true)
    const low = view.getUint32(at, true)
    return first === UINT32 ? low : low + view.getUint16(at + 4, true) * 2 ** 32
  }

  /** Returns '' unless the text `isNeeded`. */
  text(isNeeded = true): string {
    const length = this.number()
    this.#at += length
    return !isNeeded || length === 0 ? '' : this.#page.toString('utf8', this.#at - length, this.#at)
  }

  /** Returns whether the next field has a value, and skips it otherwise. */
  isPresent(): boolean {
    if (this.#page[this.#at] !== ABSENT) return true
    this.#at += 1
    return false
  }
}

/** Rows of numbers and texts outside the heap, by ids that are dense and count from 0. */
export class PackedRows {
  readonly #pages: (Page | undefined)[] = []
  /** Size of all rows. */
  bytes = 0

  /** Returns undefined for an empty row. */
  read(id: number): RowReader | undefined {
    const page = this.#pages[Math.floor(id / PAGE_ROWS)]
    if (page === undefined) return undefined
    const start = page.starts[id % PAGE_ROWS]!
    const end = page.starts[(id % PAGE_ROWS) + 1]!
    return start === end ? undefined : new RowReader(page, start, end)
  }

  /**
   * Compares the text with which a row begins, without decoding it. Returns false also for an equal
   * text that is not ASCII, or has more than 250 characters.
   */
  startsWithAscii(id: number, text: string): boolean {
    const { bytes, starts } = this.#pages[Math.floor(id / PAGE_ROWS)]!
    const start = starts[id % PAGE_ROWS]!
    if (text.length >= UINT16 || bytes[start] !== text.length) return false
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i)
      if (code > 0x7f || code !== bytes[start + 1 + i]) return false
    }
    return true
  }

  /** Replaces a row. One without fields takes no memory. */
  write(id: number, fields: readonly Field[]): void {
    const number = Math.floor(id / PAGE_ROWS)
    if (fields.length === 0 && this.#pages[number] === undefined) return
    const row = id % PAGE_ROWS
    const length = encode(fields)
    let page = this.#pages[number] ?? this.#resize(number, HEAD_BYTES + length)
    const start = page.starts[row]!
    const end = page.starts[row + 1]!
    const used = page.starts[PAGE_ROWS]!
    const more = length - (end - start)
    if (used + more > page.bytes.length) page = this.#resize(number, used + more)
    const { bytes, starts } = page
    bytes.copyWithin(end + more, end, used)
    scratch.copy(bytes, start, 0, length)
    for (let later = row + 1; later <= PAGE_ROWS; later++) starts[later]! += more
    this.bytes += more
    if (bytes.length > Math.max(SMALL_PAGE_BYTES, 1.5 * (used + more)))
      this.#resize(number, used + more)
  }

  #resize(number: number, usedBytes: number): Page {
    const bytes = Buffer.allocUnsafeSlow(usedBytes + (usedBytes >> 3) + SPARE_BYTES)
    const starts = new Uint32Array(bytes.buffer, 0, PAGE_ROWS + 1).fill(HEAD_BYTES)
    this.#pages[number]?.bytes.copy(bytes)
    const page = { bytes, view: new DataView(bytes.buffer), starts }
    this.#pages[number] = page
    return page
  }
}

let scratch = Buffer.allocUnsafeSlow(SMALL_PAGE_BYTES)

/** Encodes the fields into `scratch`, and returns their size. */
function encode(fields: readonly Field[]): number {
  let at = 0
  for (const field of fields) {
    const textBytes = typeof field === 'string' ? Buffer.byteLength(field) : 0
    const end = at + NUMBER_BYTES_MAX + textBytes
    if (end > scratch.length) scratch = Buffer.concat([scratch], 2 * end)
    if (field === undefined) scratch[at++] = ABSENT
    else if (typeof field === 'string') {
      at = putNumber(textBytes, at)
      at += scratch.write(field, at)
    } else at = putNumber(field, at)
  }
  return at
}

function putNumber(value: number, at: number): number {
  if (!Number.isInteger(value) || value < 0 || value >= 2 ** 48) {
    scratch[at] = DOUBLE
    return scratch.writeDoubleLE(value, at + 1)
  }
  if (value < UINT16) return scratch.writeUInt8(value, at)
  const first = value < 2 ** 16 ? UINT16 : value < 2 ** 32 ? UINT32 : UINT48
  scratch[at] = first
  return scratch.writeUIntLE(value, at + 1, 2 * (first - UINT16 + 1))
}
