// tier: default
import t from 'tap'
import { GUESSES } from '../../src/admin/cli/suggestions.ts'
import { mqadmin } from '../launch/programs.ts'
import { ALL_COMMANDS, exampleOf } from './examples.ts'

const NAMES = ALL_COMMANDS.map(({ name }) => name)
const found = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, name]) => name!)

t.test('--help fits one screen, with a dozen commands and the way to the rest', async t => {
  const { status, text } = await mqadmin('--help')
  t.equal(status, 0)
  t.match(text, /^(.{0,80}\n){1,23}$/)
  const listed = found(text, /^.{9} {2}(\w+) {3}/gm).filter(name => NAMES.includes(name))
  t.strictSame([listed[0], listed.length], ['check', 12])
  t.match(text, /^mqadmin help +List all/m)
})

t.test("help lists all commands by subject, and no argument in RocketMQ's format", async t => {
  const { text } = await mqadmin('help')
  t.match(text, /^Health and diagnosis:\n {3}check /)
  t.strictSame(found(text, /^ {3}(\w+) /gm), NAMES)
  const lines = ALL_COMMANDS.map(each => `   ${each.name.padEnd(20)} ${each.description}\n`)
  const plain = (await mqadmin()).text
  t.ok(plain.startsWith(`The most commonly used mqadmin commands are:\n${lines.join('')}\n`))
  t.match(plain, /\nSee 'mqadmin help <command>' for more information on a specific command\.\n$/)
  t.strictSame(await mqadmin('help', 'help'), { status: 0, text })
})

t.test("a command's help needs no other option, and ends with its example", async t => {
  for (const { name, example } of ALL_COMMANDS) {
    const help = await mqadmin(name, '--help')
    t.match(help, { status: 0, text: `\nExample:\n  mqadmin ${name} ${example}\n` })
    t.strictSame(await mqadmin(...exampleOf(name), '-h'), help)
    t.match(example, /^[\w ,./:=@-]+$/, 'a shell splits it as the tests do')
    t.notMatch(example, /(^| )(-y|--confirm|--force)\b/, 'pasting it skips no dry run')
  }
})

t.test('the example of completion prints a script', async t => {
  t.match(await mqadmin(...exampleOf('completion')), { status: 0, text: /^complete .* mqadmin$/m })
})

t.test("the words of other brokers' tools suggest a command, and do not run it", async t => {
  for (const [meant, lines] of Object.entries({
    updateTopic: 'createTopic,create-topic,topic create,topics --create,declare_queue,alterTopic',
    topicList: 'listTopics,topics,list_queues',
    topicStatus: 'describeTopic,topicInfo',
    updateSubGroup: 'createGroup,createConsumerGroup,createSubGroup',
    consumerProgress: 'lag,consumerLag,listGroups,describeGroup,consumer-groups',
    check: 'status,health,cluster_status,chek,chekc',
    clusterList: 'listBrokers,describeCluster',
    updateBrokerConfig: 'setBrokerConfig,alterConfigs',
    sendMessage: 'produce,publish',
    '--version': 'version,-v',
    'topicList, with its options after it': '-n a:1 topicList'
  }))
    for (const words of lines.split(',').map(line => line.split(' '))) {
      const text = `The sub command ${words[0]} not exist. Did you mean ${meant}?\n`
      t.strictSame(await mqadmin(...words), { status: 1, text })
    }
})

t.test('each guess names a command that exists', async t => {
  const unknown = GUESSES.map(([, name]) => name).filter(name => !NAMES.includes(name))
  t.strictSame(unknown, ['--version'])
})
