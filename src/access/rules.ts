/** The rules of each kind of server, from the declarations of the requests that it handles. */
import { type Action, type Declaration, declarations, type Rule } from '../protocol/index.ts'

/** Rules of a server by request code. */
export type Rules = ReadonlyMap<number, Rule>

/** Like PUB; without a policy for the topic, being a client of any other topic suffices. */
export const REPLY: readonly Action[] = ['Pub']

function rulesOf(ruleOf: (declaration: Declaration) => Rule | false | undefined): Rules {
  const rules = new Map<number, Rule>()
  for (const [code, declaration] of declarations) {
    const rule = ruleOf(declaration)
    if (rule) rules.set(code, rule)
  }
  return rules
}

export const brokerRules = rulesOf(
  ({ receiver, permission }) => (receiver === 'leader' || receiver === 'member') && permission
)
/** Without accounts none are checked. */
export const nameServerRules = rulesOf(each => each.receiver === 'nameServer' && each.permission)
/** A proxy checks what it passes on to name servers. Brokers check all other requests. */
export const proxyRules = rulesOf(({ atProxy }) => atProxy)
