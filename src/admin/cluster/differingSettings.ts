/**
 * Describes the numbers and switches that differ between the first broker group and another. Files
 * and RocketMQ's mqadmin set them by broker, so a group that is added later lacks them.
 */
export function differingSettings(
  groups: readonly (readonly [brokerName: string, settings: ReadonlyMap<string, string>])[]
): string[] {
  const [source, expected] = groups[0] ?? []
  return [...(expected ?? [])].flatMap(([key, value]) => {
    if (!/^(-?\d+|true|false)$/.test(value) || /Port$|Id$/.test(key)) return []
    const others = groups
      .filter(([, settings]) => (settings.get(key) ?? value) !== value)
      .map(([name, settings]) => `${settings.get(key)} at ${name}`)
    return others.length === 0 ? [] : `${key} is ${value} at ${source}, but ${others.join(', ')}`
  })
}
