// tier: fast
import t from 'tap'
import { InternTable } from '../../src/protocol/hot/internTable.ts'

t.test('names that share a slot are each decoded as UTF-8', async t => {
  const table = new InternTable(1)
  const texts = ['Orders', 'Orders', 'Orderz', 'Order', '', '订单', '订单', 'x'.repeat(300), 'é']
  // The last byte is the character code of the name before it.
  for (const name of [...texts.map(text => Buffer.from(text)), Buffer.from([0xe9])]) {
    const framed = Buffer.concat([Buffer.from('<'), name, Buffer.from('>')])
    t.equal(table.text(framed, 1, name.length), name.toString())
  }
})
