/** Header fields that a client sends; null omits a field. */
export interface SendFields {
  producerGroup: string
  topic: string
  defaultTopic: string
  defaultTopicQueueNums: number
  queueId: number
  sysFlag: number
  bornTimestamp: number
  flag: number
  /** Text form, `propertiesText`. */
  properties: string
  reconsumeTimes: number
  unitMode: boolean
  maxReconsumeTimes: number | null
  batch: boolean
  brokerName: string | null
}

/** Creates the custom header of 310, 320 and 325. */
export function sendExtFields(send: SendFields): Record<string, string> {
  const fields: Record<string, string> = {
    a: send.producerGroup,
    b: send.topic,
    c: send.defaultTopic,
    d: String(send.defaultTopicQueueNums),
    e: String(send.queueId),
    f: String(send.sysFlag),
    g: String(send.bornTimestamp),
    h: String(send.flag),
    i: send.properties,
    j: String(send.reconsumeTimes),
    k: String(send.unitMode)
  }
  if (send.maxReconsumeTimes !== null) fields['l'] = String(send.maxReconsumeTimes)
  fields['m'] = String(send.batch)
  if (send.brokerName !== null) fields['n'] = send.brokerName
  return fields
}
