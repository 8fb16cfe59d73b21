// tier: default
import { strFromU8, unzipSync } from 'fflate'
import t from 'tap'
import { sheetFile } from '../../src/dashboard/messages/sheet.ts'

t.test('a full sheet of an Excel file is followed by another one', async t => {
  async function* rows(): AsyncGenerator<string[]> {
    for (const text of ['a', '<b>', '=1+1', '\0']) yield [text]
  }
  const parts: Uint8Array[] = []
  for await (const part of sheetFile(['name'], rows(), 3)) parts.push(part)
  const files = unzipSync(Buffer.concat(parts))
  const texts = (name: string): string[] =>
    Array.from(strFromU8(files[name]!).matchAll(/<t [^>]*>([^<]*)/g), ([, text]) => text!)
  t.strictSame(texts('xl/sheet1.xml'), ['name', 'a', '&lt;b&gt;'])
  t.strictSame(texts('xl/sheet2.xml'), ['name', '=1+1', '\ufffd'])
  t.match(strFromU8(files['xl/workbook.xml']!), /<sheet name="2"/)
  t.match(strFromU8(files['[Content_Types].xml']!), '/xl/sheet2.xml')
})

t.test('an Excel file without rows has its head', async t => {
  async function* none(): AsyncGenerator<string[]> {}
  const parts: Uint8Array[] = []
  for await (const part of sheetFile(['name'], none())) parts.push(part)
  t.match(strFromU8(unzipSync(Buffer.concat(parts))['xl/sheet1.xml']!), 'name')
})
