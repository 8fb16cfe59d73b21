export type Subject = 'broker' | 'topic' | 'group'
export type Metric = 'in' | 'out' | 'lag'

/** Names of series: subject, name of the object, metric. */
export const seriesOf = {
  /** Messages stored per second. */
  brokerIn: (broker: string): string => `broker ${broker} in`,
  /** Messages read per second. */
  brokerOut: (broker: string): string => `broker ${broker} out`,
  topicIn: (topic: string): string => `topic ${topic} in`,
  topicOut: (topic: string): string => `topic ${topic} out`,
  groupOut: (group: string): string => `group ${group} out`,
  /** Messages that are not consumed yet. */
  groupLag: (group: string): string => `group ${group} lag`
}

/** Splits the name of a series. Unknown ones belong to a topic without a name. */
export function partsOfSeries(name: string): { subject: Subject; object: string; figure: Metric } {
  const [, subject = 'topic', object = '', figure = 'in'] =
    /^(broker|topic|group) (.*) (in|out|lag)$/.exec(name) ?? []
  return { subject: subject as Subject, object, figure: figure as Metric }
}
