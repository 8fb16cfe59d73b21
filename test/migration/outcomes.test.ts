// tier: default
import t from 'tap'
import { LoggedTimers } from '../../src/migration/files/loggedTimers.ts'
import { LoggedTransactions } from '../../src/migration/files/loggedTransactions.ts'
import { ROCKSDB_HALF, ROCKSDB_OP_HALF } from '../../src/migration/files/recordKinds.ts'
import { MessageSysFlag, propertiesText, SystemTopic } from '../../src/protocol/index.ts'
import { StoredMessageView } from '../../src/store/parts.ts'
import { RecordedLog } from '../broker/recordedLog.ts'

const { TIMER, TRANS_HALF, TRANS_OP_HALF, TRANS_CHECK_MAX_TIME } = SystemTopic
const SHARED = { UNIQ_KEY: 'AB12', REAL_TOPIC: 'T', REAL_QID: '0', TIMER_OUT_MS: '1000' }
type Step = (log: RecordedLog) => void

/** All records have one id and born timestamp. */
const record =
  (topic: string, more = {}, body = 'twin', given = {}): Step =>
  log =>
    log.add(
      topic,
      0,
      Buffer.from(body),
      propertiesText(Object.entries({ ...SHARED, ...more })),
      given
    )
const half = record(TRANS_HALF)
const check = (count: number) => record(TRANS_HALF, { TRANSACTION_CHECK_TIMES: String(count) })
const op = (offset: number) => record(TRANS_OP_HALF, {}, `${offset},`)
const commit =
  (index: number, body = 'twin'): Step =>
  log =>
    record('T', {}, body, {
      sysFlag: MessageSysFlag.transactionCommit,
      preparedTransactionOffset: log.records[index]!.at
    })(log)
const [timer, delivery] = [record(TIMER), record('T')]
const roll = record(TIMER, { TIMER_ROLL_TIMES: '1' })
const recall = record(TIMER, { TIMER_DEL_UNIQKEY: 'T+AB12' }, '0')

const CASES: [title: string, steps: Step[], pending: number[]][] = [
  ['identical transactions end one by one', [half, half, commit(0)], [1]],
  [
    'the check of one is not taken for the other, committed one',
    [half, half, commit(1), check(1)],
    [3]
  ],
  ['both stay open through their checks', [half, half, check(1), check(1), check(2)], [4, 3]],
  [
    'an answer to a check ends one of them',
    [half, half, check(1), check(1), commit(2), op(2)],
    [3]
  ],
  [
    'a check continues the transaction with its body',
    [record(TRANS_HALF, {}, 'other'), half, check(1)],
    [0, 2]
  ],
  ['a rollback may name an earlier half message', [half, check(1), op(0)], []],
  ['a check after the commit opens nothing', [half, commit(0), check(1)], []],
  ['the retry of another committed message ends nothing', [half, commit(0, 'other')], [0]],
  ['RocketMQ gives up one transaction at a time', [half, half, record(TRANS_CHECK_MAX_TIME)], [1]],
  [
    'each half topic has its own op topic',
    [
      record(ROCKSDB_HALF),
      record(ROCKSDB_HALF),
      op(1),
      record(ROCKSDB_OP_HALF, { TRANS_OFFSET: '0' })
    ],
    [1]
  ],
  ['a delivery ends one of two identical timers', [timer, timer, delivery], [1]],
  ['a retry is no delivery', [timer, record('%RETRY%G')], [0]],
  ['a delivery to another queue ends nothing', [record(TIMER, { REAL_QID: '1' }), delivery], [0]],
  ['a roll in RocksDB supersedes a timer', [timer, record(TIMER, { TIMER_ROLL_LABEL: 'R' })], [1]],
  ['a rolled timer is delivered once', [timer, roll, delivery], []],
  ['a roll does not undo a recall', [timer, recall, roll], []]
]

for (const [title, steps, pending] of CASES)
  t.test(title, async t => {
    const log = new RecordedLog([])
    for (const step of steps) step(log)
    const view = new StoredMessageView()
    const indexOf = () => log.records.findIndex(({ at }) => at === view.at)
    for (const isBatched of [true, false]) {
      const [timers, transactions] = [new LoggedTimers(), new LoggedTransactions(indexOf)]
      for (const { topic, at } of log.records) {
        view.read(log.bytes, at, log.end)
        transactions.see(topic, view)
        timers.see(topic, view, indexOf())
        if (!isBatched) timers.pending()
      }
      t.strictSame([...transactions.open(), ...timers.pending().keys()], pending)
    }
  })
