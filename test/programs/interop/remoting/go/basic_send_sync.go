package main

import "time"

// A message is read back: body, tag, keys, user properties, unicode in all of them; the result has its position.
func init() {
	register("basic/send-sync", time.Minute, func(k *kit) {
		topic := k.topic(4)
		p := k.producer()
		next := map[int]int64{}
		places := map[string]int64{}
		var expected []string
		for _, key := range keys("schlüssel-键-", 0, 20) {
			m := message(topic, "тег", key)
			m.WithProperty("colour", "grün = 绿")
			result := k.send(p, m)
			equal("queue offset", next[result.MessageQueue.QueueId], result.QueueOffset)
			next[result.MessageQueue.QueueId]++
			equal("length of the offsetMsgId", 32, len(result.OffsetMsgID))
			equal("broker name", options.broker, result.MessageQueue.BrokerName)
			places[key] = result.QueueOffset
			expected = append(expected, key)
		}
		var box inbox
		k.consume(fresh("g"), topic, &box)
		box.awaitExactlyOnce(expected, 40*time.Second)
		for _, one := range box.all() {
			equal("body", "body of "+one.message.GetKeys(), string(one.message.Body))
			equal("tag", "тег", one.message.GetTags())
			equal("user property", "grün = 绿", one.message.GetProperty("colour"))
			equal("queue offset", places[one.message.GetKeys()], one.message.QueueOffset)
		}
	})
}
