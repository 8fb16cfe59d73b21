/**
 * Variables from which the JVM, RocketMQ's scripts and common images read Java options. The last
 * one wins.
 */
const VARIABLES = [
  'JAVA_OPTS',
  'JAVA_TOOL_OPTIONS',
  'JDK_JAVA_OPTIONS',
  'JAVA_OPT',
  'JAVA_OPT_EXT',
  '_JAVA_OPTIONS'
]

/**
 * Returns the `-Dkey=value` settings among those options, which RocketMQ's users cannot set
 * elsewhere.
 */
export function javaProperties(env: Record<string, string | undefined>): Map<string, string> {
  const values = new Map<string, string>()
  for (const name of VARIABLES)
    for (const [, key, value] of (env[name] ?? '').matchAll(/(?:^|\s)-D([\w.]+)=(\S*)/g))
      values.set(key!, value!)
  return values
}
