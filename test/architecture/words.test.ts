// tier: fast
/** Keeps the retired words of docs/glossary.md out of names, and former names out of comments. */
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'

/** Retired in every sense. Words such as "history" or "look" also have a standard one. */
const RETIRED =
  /^((un)?answer(s|ed|ing|er)?|refus(e|es|ed|ing|al|als)|place[sd]?|give[ns]?|rooms?|says?|said|tells?|told|turns?|(un)?want(s|ed)?|wish(es)?|patien(ce|t|tly)|audiences?|fates?|carr(y|ies|ied|ying)|paced?|aside|alone|reception|withdrawn?|bur(y|ied)|doors?|heirs?|landed|whereabouts|division|things?|chores?|books?|lanes?|found(ers?|ed|ing)|strangers?|misfits?|mend(ed)?|forg(et|otten))$/

/** Identifiers that keep a retired word, by the reason. */
const KEPT = {
  'former names of the public client': 'answer answers',
  'options of mqadmin': 'giveUp',
  'stored formats': 'forgetKeys founders given place room WITHDRAWN',
  'wire names': 'aside heir refusal refuseCode refused retriesAlone setAside strangers',
  "the console's API and the metrics": 'answerMs places says',
  "RocketMQ's machine rooms":
    'byRoom clientsByRoom machineRoom machineRoomAllocation MachineRooms queuesByRoom roomOf rooms',
  'the idiom "in place"': 'inPlace repairInPlace'
}

/** Names of other software that comments cite without their class. */
const FOREIGN = {
  RocketMQ: `blockSeqRoundUp checkLogicQueueMappingItemOffset getMockBrokerName lockHeartbeat
    makeSureLogicQueueMappingItemImmutable rocketMQProtocolEncode setMetricsExporterType smartMatch
    topicRouteData2EndpointsForStaticTopic updateOrderTopicConfig`,
  Kubernetes: 'allowVolumeExpansion fsGroup',
  OpenTelemetry: 'createContextKey'
}

/** Matches comments, strings and regular expressions, which may use any word. */
const TEXT =
  /\/\*[\s\S]*?\*\/|\/\/.*|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|`(?:\\.|[^`\\])*`|(?<=[(,=:] ?)\/(?:\\.|[^/\\\n])+\//g

function wordsOf(name: string): string[] {
  return (name.match(/[A-Z]+(?![a-z])|[A-Z]?[a-z]+/g) ?? []).map(word => word.toLowerCase())
}

const isRetired = (name: string): boolean => wordsOf(name).some(word => RETIRED.test(word))

function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter(path => path.endsWith('.ts') && !path.includes('node_modules'))
    .map(path => `${folder}/${path}`)
}

t.test('no identifier of the product contains a retired word', async t => {
  const kept = new Set(Object.values(KEPT).flatMap(names => names.split(' ')))
  const unused = new Set(kept)
  const found = ['src', 'packages'].flatMap(filesIn).flatMap(path => {
    const names = new Set(readFileSync(path, 'utf8').replace(TEXT, ' ').match(/\w+/g))
    for (const name of names) unused.delete(name)
    return [...names].filter(name => !kept.has(name) && isRetired(name)).map(n => `${path}: ${n}`)
  })
  t.strictSame(found, [], 'docs/glossary.md has the standard terms')
  t.strictSame([...unused], [], 'every exception is still needed')
})

t.test('a drain has pending items, sends are paused, and the log is pinned', async t => {
  const found = filesIn('src').flatMap(path => {
    // Elsewhere a token bucket has a debt, and a client may owe a packet.
    const retired = /\/drain[/.]/.test(path)
      ? /debt|\b#?owe[ds]?\b|sendHold/i
      : /sendHold|holdLog|logHold\b/i
    return retired.test(readFileSync(path, 'utf8').replace("pending: 'debts'", '')) ? path : []
  })
  t.strictSame(found, [])
})

t.test('the code has each camel-case name that a comment quotes', async t => {
  const known = new Set(Object.values(FOREIGN).flatMap(names => names.split(/\s+/)))
  const quoted = new Map<string, string>()
  for (const path of ['src', 'packages'].flatMap(filesIn)) {
    const code = readFileSync(path, 'utf8').replace(TEXT, text => {
      if (!/^\/[/*]/.test(text)) return text
      for (const [, name] of text.matchAll(/`#?([a-z]+[A-Z]\w*)[`(]/g)) quoted.set(name!, path)
      return ' '
    })
    for (const name of code.match(/\w+/g) ?? []) known.add(name)
  }
  t.ok(quoted.size > 100, 'the scan finds them')
  t.strictSame(
    [...quoted].filter(([name]) => !known.has(name)),
    []
  )
})

t.test('no file name contains a retired word', async t => {
  t.strictSame(['src', 'packages', 'test', 'bench'].flatMap(filesIn).filter(isRetired), [])
})
