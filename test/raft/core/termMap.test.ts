// tier: fast
import t from 'tap'
import { TermMap } from '../../../src/raft/core/termMap.ts'
import { Chance } from './simulate.ts'

t.test('the terms of a log', async t => {
  const filled = (): TermMap => {
    const terms = new TermMap(10, 2)
    terms.append(12, 2)
    terms.append(15, 4)
    terms.append(20, 7)
    return terms
  }

  t.test('every index has the term it was appended with, what is outside has none', async t => {
    const terms = filled()
    const seen = Array.from({ length: 13 }, (_, at) => terms.termAt(9 + at))
    t.same(seen, [0, 2, 2, 2, 4, 4, 4, 7, 7, 7, 7, 7, 0])
    t.equal(terms.lastTerm, 7)
  })

  t.test(
    'a search finds the greatest index at or before the requested one whose term is not higher',
    async t => {
      const terms = filled()
      t.equal(terms.findAtMost(20, 7), 20)
      t.equal(terms.findAtMost(18, 9), 18)
      t.equal(terms.findAtMost(18, 6), 15)
      t.equal(terms.findAtMost(18, 4), 15)
      t.equal(terms.findAtMost(18, 3), 12)
      t.equal(terms.findAtMost(14, 4), 14)
      t.equal(terms.findAtMost(18, 1), 10, 'nothing known is old enough: the start')
      t.equal(terms.findAtMost(99, 7), 20, 'not behind the end')
      t.equal(terms.findAtMost(3, 7), 10, 'not before the start')
    }
  )

  t.test(
    'a term that was guessed is corrected, for what follows on the same guess too',
    async t => {
      const seen = (terms: TermMap): number[] =>
        Array.from({ length: 10 }, (_, at) => terms.termAt(11 + at))
      // 13 to 15 are known to be of term 4; the terms of 17 to 18 were lost, and are assumed to be
      // 4 like the ones before.
      const terms = filled()
      terms.truncateFrom(16)
      terms.append(18, 4)
      terms.append(20, 7)
      terms.correct(17, 6)
      t.same(seen(terms), [2, 2, 4, 4, 4, 4, 6, 6, 7, 7])
      terms.correct(18, 7)
      t.same(seen(terms), [2, 2, 4, 4, 4, 4, 6, 7, 7, 7])
      terms.correct(18, 5)
      terms.correct(13, 4)
      t.same(seen(terms), [2, 2, 4, 4, 4, 4, 6, 7, 7, 7], 'never to an older term')
      terms.correct(17, 7)
      t.same(seen(terms), [2, 2, 4, 4, 4, 4, 7, 7, 7, 7])
      t.equal(terms.findAtMost(20, 6), 16)
      terms.truncateFrom(17)
      t.equal(terms.lastTerm, 4)
      t.throws(() => filled().correct(13, 9))
    }
  )

  t.test('a search agrees with a walk over every entry, on random logs', async t => {
    const chance = new Chance(7)
    const wrong: string[] = []
    for (let round = 0; round < 300; round++) {
      const start = chance.below(5)
      const terms = new TermMap(start, start === 0 ? 0 : 1)
      const list = new Map<number, number>([[start, start === 0 ? 0 : 1]])
      let term = 1
      for (let index = start + 1; index < start + 20; index++) {
        term += chance.below(3) === 0 ? 1 + chance.below(3) : 0
        terms.append(index, term)
        list.set(index, term)
      }
      const asked = start + chance.below(20)
      const limit = 1 + chance.below(term + 1)
      let walked = asked
      while (walked > start && (list.get(walked) as number) > limit) walked--
      const found = terms.findAtMost(asked, limit)
      if (found !== walked) wrong.push(`round ${round}: found ${found}, walked to ${walked}`)
      const cut = start + 1 + chance.below(19)
      terms.truncateFrom(cut)
      if (terms.lastIndex !== cut - 1 || terms.lastTerm !== list.get(cut - 1))
        wrong.push(`round ${round}: cut at ${cut} leaves ${terms.lastIndex} of ${terms.lastTerm}`)
    }
    t.same(wrong, [])
  })

  t.test('the terms are listed from where the log starts', async t => {
    const terms = filled()
    terms.trimTo(12)
    const starts = [
      { term: 4, firstIndex: 13 },
      { term: 7, firstIndex: 16 }
    ]
    t.same(terms.starts, starts, 'nothing is left of term 2 but the entry before the start')
    t.same(new TermMap(5, 3).starts, [], 'an empty log has none')
  })

  t.test('a cut and a trim keep what is between them', async t => {
    const terms = filled()
    terms.truncateFrom(17)
    t.equal(terms.lastIndex, 16)
    t.equal(terms.lastTerm, 7)
    terms.truncateFrom(16)
    t.equal(terms.lastTerm, 4)
    terms.trimTo(13)
    t.same(
      [12, 13, 14, 15, 16].map(index => terms.termAt(index)),
      [0, 4, 4, 4, 0]
    )
    terms.append(16, 9)
    t.equal(terms.termAt(16), 9)
    t.throws(() => terms.append(17, 8), /term 8 after/)
    t.throws(() => terms.truncateFrom(13), /truncation at 13/)
    t.throws(() => terms.trimTo(17), /trim to 17/)
  })
})
