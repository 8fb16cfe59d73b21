import { getOrInsert } from '../../platform/index.ts'
import { levelEnd } from '../../protocol/index.ts'

class Node<Value> {
  children: Map<string, Node<Value>> | null = null
  value: Value | undefined = undefined
}

/** Values by topic filter, which are found by a topic. The depth is limited by `isSupported`. */
export class LevelTree<Value> {
  readonly #root = new Node<Value>()

  get(name: string): Value | undefined {
    let node: Node<Value> | undefined = this.#root
    for (const level of name.split('/')) node = node?.children?.get(level)
    return node?.value
  }

  set(name: string, value: Value): void {
    let node = this.#root
    for (const level of name.split('/')) {
      node.children ??= new Map()
      node = getOrInsert<string, Node<Value>>(node.children, level, () => new Node())
    }
    node.value = value
  }

  delete(name: string): void {
    remove(this.#root, name.split('/'), 0)
  }

  /** Visits the values of all filters that match the topic. */
  matchTopic(topic: string, visit: (value: Value) => void): void {
    visitFilters(this.#root, topic, 0, visit)
  }
}

function remove<Value>(node: Node<Value>, levels: readonly string[], at: number): void {
  if (at === levels.length) {
    node.value = undefined
    return
  }
  const child = node.children?.get(levels[at]!)
  if (child === undefined) return
  remove(child, levels, at + 1)
  if (child.value !== undefined || child.children !== null) return
  node.children!.delete(levels[at]!)
  if (node.children!.size === 0) node.children = null
}

/** `at`: beginning of the topic's next level; beyond its length if there is none. */
function visitFilters<Value>(
  { children, value }: Node<Value>,
  topic: string,
  at: number,
  visit: (value: Value) => void
): void {
  const isAtEnd = at > topic.length
  if (isAtEnd && value !== undefined) visit(value)
  if (children === null) return
  // Wildcards at the beginning do not match topics such as `$SYS` (MQTT 4.7.2).
  const takesWildcards = at > 0 || !topic.startsWith('$')
  // `a/#` matches `a` too.
  const rest = takesWildcards ? children.get('#') : undefined
  if (rest?.value !== undefined) visit(rest.value)
  if (isAtEnd || (rest !== undefined && children.size === 1)) return
  const end = levelEnd(topic, at)
  const named = children.get(topic.slice(at, end))
  if (named !== undefined) visitFilters(named, topic, end + 1, visit)
  const any = takesWildcards ? children.get('+') : undefined
  if (any !== undefined) visitFilters(any, topic, end + 1, visit)
}
