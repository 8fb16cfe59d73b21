/** Reads a number from a broker's runtime statistics. Returns null if they lack it. */
export function figureOf(info: ReadonlyMap<string, string>, name: string): number | null {
  // Rates have three values: over 10, 60 and 600 s.
  const value = Number.parseFloat(info.get(name) ?? '')
  return Number.isNaN(value) ? null : value
}

/** Reads the rates and daily counts of stored and read messages from the runtime statistics. */
export function trafficOf(info: ReadonlyMap<string, string>) {
  const delta = (total: string, from: string, to: string): number | null => {
    const [before, after] = [figureOf(info, total + from), figureOf(info, total + to)]
    return before === null || after === null ? null : after - before
  }
  return {
    putTps: figureOf(info, 'putTps'),
    // 4.9 spells the key with one r.
    getTps: figureOf(info, 'getTransferredTps') ?? figureOf(info, 'getTransferedTps'),
    putToday: delta('msgPutTotal', 'TodayMorning', 'TodayNow'),
    putYesterday: delta('msgPutTotal', 'YesterdayMorning', 'TodayMorning'),
    getToday: delta('msgGetTotal', 'TodayMorning', 'TodayNow'),
    getYesterday: delta('msgGetTotal', 'YesterdayMorning', 'TodayMorning')
  }
}
