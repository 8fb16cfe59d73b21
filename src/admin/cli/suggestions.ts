/** Finds the commands behind typos, and behind the words of Kafka's and RabbitMQ's tools. */
import { nearestName } from '../../protocol/index.ts'

const SUGGESTIONS_MAX = 5
/** Few commands are short, so even a typo of this many letters resembles only one. */
const TYPO_LENGTH_MIN = 4

const VERBS = [
  'list|ls|all|',
  'describe|show|get|info|status',
  'create|add|new|declare',
  'update|alter|set|change|edit|modify',
  'delete|remove|drop|rm'
]

/** The commands for a noun, one for each entry of VERBS. */
const NOUNS = {
  'topic|queue|partition|exchange': 'topicList topicStatus updateTopic updateTopic deleteTopic',
  '(consumer|sub|subscription)?group|consumer|subscription':
    'consumerProgress consumerProgress updateSubGroup updateSubGroup deleteSubGroup',
  'message|msg|record': 'printMsg queryMsgByKey sendMessage resendMessage cancelMessage',
  'user|account': 'listUser getUser createUser updateUser deleteUser',
  'acl|permission': 'listAcl getAcl createAcl updateAcl deleteAcl',
  quota: 'listQuota listQuota updateQuota updateQuota deleteQuota',
  'member|node': 'raftStatus raftStatus raftAddMember raftUpdateMember raftRemoveMember'
}

const READ = `(${VERBS[0]}|${VERBS[1]})`

/** Patterns of whole names in lower case and the singular, each with its command. */
export const GUESSES: readonly (readonly [pattern: string, command: string])[] = [
  ['(cluster)?(status|health)|healthcheck|ping|doctor', 'check'],
  [`${READ}(broker|cluster)${READ}`, 'clusterList'],
  [`${READ}(consumer|group)?(lag|backlog|offset)`, 'consumerProgress'],
  [`${READ}(connection|client)`, 'consumerConnection'],
  [`${READ}(config|setting)`, 'getBrokerConfig'],
  [`(${VERBS[3]})(broker)?(config|setting)`, 'updateBrokerConfig'],
  ['(send|produce|publish|pub)(message|msg)?', 'sendMessage'],
  ['(consume|receive|read|subscribe|tail|peek)(message|msg)?', 'consumeMessage'],
  ['(re)?setoffset|seek|replay', 'resetOffsetByTime'],
  ['purge(queue|topic)?', 'skipAccumulatedMessage'],
  ['dlq|redrive|requeue', 'resendDeadLetters'],
  ['electleader|leaderelection|stepdown', 'raftTransferLeader'],
  ['benchmark|perf(test)?', 'bench'],
  ['v|version', '--version'],
  ...Object.entries(NOUNS).flatMap(([noun, commands]) =>
    commands
      .split(' ')
      .map((name, at) => [`(${VERBS[at]})(${noun})|(${noun})s?(${VERBS[at]})`, name] as const)
  )
]

function guessed(text: string): string | undefined {
  const word = text.toLowerCase().replace(/[-_]/g, '')
  return GUESSES.find(([pattern]) => new RegExp(`^(${pattern})s?$`).test(word))?.[1]
}

/** Returns up to five suggestions for a command line whose first word is none of `names`. */
export function suggestionsFor(argv: readonly string[], names: readonly string[]): string[] {
  const [name = '', next = ''] = argv
  const later = name.startsWith('-') ? argv.find(word => names.includes(word)) : undefined
  if (later !== undefined) return [`${later}, with its options after it`]
  // Guesses come first: setBrokerConfig is no typo of getBrokerConfig.
  const meant =
    guessed(name + next) ?? guessed(name) ?? nearestName(name, [...names, 'help'], TYPO_LENGTH_MIN)
  if (meant !== null) return [meant]
  const containing = names.filter(known => known.toLowerCase().includes(name.toLowerCase()))
  return containing.slice(0, SUGGESTIONS_MAX)
}
