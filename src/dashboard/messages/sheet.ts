/** Maximum characters per cell in Excel. */
export const CELL_MAX = 32_767
const MAIN = 'http://schemas.openxmlformats.org/spreadsheetml/2006/main'
const LINKS = 'http://schemas.openxmlformats.org/officeDocument/2006/relationships'
const PACKAGE = 'http://schemas.openxmlformats.org/package/2006'
const MEDIA = 'application/vnd.openxmlformats-officedocument.spreadsheetml'

/** Maximum rows per sheet in Excel. */
const ROWS_MAX = 1_048_576
/** Characters of a sheet, which must stay below 4 GiB. */
const CHARACTERS_MAX = 1024 ** 3
const SHEET_END = '</sheetData></worksheet>'

/** Media type of Excel's files. */
export const SHEET_TYPE = `${MEDIA}.sheet`

/**
 * Streams rows into an Excel file. When a sheet is full, another one with the same header follows.
 * All cells are text, so none is interpreted as a formula.
 */
export async function* sheetFile(
  head: readonly string[],
  rows: AsyncIterable<readonly string[]>,
  rowsMax = ROWS_MAX
): AsyncGenerator<Uint8Array> {
  const { strToU8, Zip, ZipDeflate } = await import('fflate')
  const chunks: Uint8Array[] = []
  const zip = new Zip((_, bytes) => chunks.push(bytes))
  const open = (name: string, root: string): ((xml: string, isEnd?: boolean) => void) => {
    const file = new ZipDeflate(name)
    zip.add(file)
    file.push(strToU8(`<?xml version="1.0" encoding="UTF-8" standalone="yes"?>${root}`))
    return (xml, isEnd = false) => file.push(strToU8(xml), isEnd)
  }
  const names: string[] = []
  const openSheet = (): ReturnType<typeof open> => {
    names.push(`sheet${names.length + 1}`)
    const write = open(`xl/${names.at(-1)}.xml`, `<worksheet xmlns="${MAIN}"><sheetData>`)
    write(rowOf(head))
    return write
  }
  let write = openSheet()
  let [count, characters] = [1, 0]
  for await (const row of rows) {
    if (count === rowsMax || characters > CHARACTERS_MAX) {
      write(SHEET_END, true)
      write = openSheet()
      ;[count, characters] = [1, 0]
    }
    const xml = rowOf(row)
    write(xml)
    count += 1
    characters += xml.length
    yield* chunks.splice(0)
  }
  write(SHEET_END, true)
  const each = (make: (name: string, number: number) => string): string =>
    names.map((name, i) => make(name, i + 1)).join('')
  const files = {
    'xl/workbook.xml': `<workbook xmlns="${MAIN}" xmlns:r="${LINKS}"><sheets>${each((_, number) => `<sheet name="${number}" sheetId="${number}" r:id="r${number}"/>`)}</sheets></workbook>`,
    'xl/_rels/workbook.xml.rels': links(
      each((name, number) => link(`r${number}`, 'worksheet', `${name}.xml`))
    ),
    '_rels/.rels': links(link('r1', 'officeDocument', 'xl/workbook.xml')),
    '[Content_Types].xml': `<Types xmlns="${PACKAGE}/content-types"><Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/><Override PartName="/xl/workbook.xml" ContentType="${MEDIA}.sheet.main+xml"/>${each(name => `<Override PartName="/xl/${name}.xml" ContentType="${MEDIA}.worksheet+xml"/>`)}</Types>`
  }
  for (const [name, xml] of Object.entries(files)) open(name, xml)('', true)
  zip.end()
  yield* chunks
}

function rowOf(cells: readonly string[]): string {
  const texts = cells.map(
    cell => `<c t="inlineStr"><is><t xml:space="preserve">${escaped(cell)}</t></is></c>`
  )
  return `<row>${texts.join('')}</row>`
}

function links(xml: string): string {
  return `<Relationships xmlns="${PACKAGE}/relationships">${xml}</Relationships>`
}

function link(id: string, kind: string, target: string): string {
  return `<Relationship Id="${id}" Type="${LINKS}/${kind}" Target="${target}"/>`
}

const ENTITIES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;' }

const CUT_MARK = '… [cut]'

/** Escapes a text, replaces characters that XML cannot hold, and marks a text that is cut. */
function escaped(text: string): string {
  return (text.length > CELL_MAX ? text.slice(0, CELL_MAX - CUT_MARK.length) + CUT_MARK : text)
    .replace(/[^\t\n\r -\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu, '\ufffd')
    .replace(/[&<>]/g, character => ENTITIES[character]!)
}
