// tier: fast
/** Keeps all that is known about a request in its declaration, in src/protocol/requests. */
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'

const sources = readdirSync('src', { recursive: true, encoding: 'utf8' })
  .filter(name => name.endsWith('.ts') && !name.startsWith('protocol/'))
  .map(name => ({ name, text: readFileSync(`src/${name}`, 'utf8') }))

const CODE = String.raw`RequestCode\.[A-Z]\w+`

/** Each rule has a sample of what it forbids, and the files that may break it. */
const RULES = [
  {
    title: 'no list, switch or range of request codes says what kind a request is',
    forbidden: new RegExp(
      String.raw`\[\s*${CODE}\s*[,\]]|case ${CODE}|[<>]=? ${CODE}(?<!=> ${CODE})|=== ${CODE}\s+\|\|\s+[\w.]+ === ${CODE}`
    ),
    samples: [
      'new Set([RequestCode.POP_MESSAGE, RequestCode.NOTIFICATION])',
      'case RequestCode.POP_MESSAGE:',
      'code >= RequestCode.AUTH_CREATE_USER',
      'code === RequestCode.LOCK_BATCH_MQ || code === RequestCode.UNLOCK_BATCH_MQ'
    ],
    except: []
  },
  {
    title: 'no header field is named by an unchecked string',
    forbidden: /extFields(\?\.|!)?\[\s*'|\} = (\w+\.)?extFields \?\? \{\}/,
    samples: ["request.extFields?.['topic']", 'const { topic } = request.extFields ?? {}'],
    except: []
  },
  {
    title: 'requests are built from their declarations',
    forbidden: /\bimport \{[^}]*\brequest\b[^}]*\} from '[./]+protocol\//,
    samples: ["import { request, response } from '../protocol/index.ts'"],
    except: [
      // These pass on a request that someone else has built.
      'access/gate.ts',
      'broker/admin/requests/access.ts',
      'broker/admin/requests/clients.ts',
      'client/admin/admin.ts',
      // The hot path of sends, whose fields are a FieldTexts; a request without fields.
      'client/send/sendRequest.ts',
      'launch/supervisor/relay.ts'
    ]
  },
  {
    title: 'a header, whose fields are getters, is not spread',
    forbidden: /\.\.\.\w+\.header\b(?!\.)/,
    samples: ['{ ...request.header, topic }'],
    except: []
  }
]

for (const { title, forbidden, samples, except } of RULES)
  t.test(title, async t => {
    for (const sample of samples) t.match(sample, forbidden)
    const found = sources.filter(({ text }) => forbidden.test(text)).map(({ name }) => name)
    t.strictSame(found.sort(), except)
  })
