package main

import (
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
)

// In a broadcasting group every member receives every message.
func init() {
	register("consume/broadcasting", time.Minute, func(k *kit) {
		topic := k.topic(4)
		group := fresh("g")
		var boxes [2]inbox
		for i := range boxes {
			k.consume(group, topic, &boxes[i], consumer.WithConsumerModel(consumer.BroadCasting))
		}
		k.sendAll(k.producer(), topic, "a", keys("k", 0, 60))
		for i := range boxes {
			boxes[i].awaitExactlyOnce(keys("k", 0, 60), 40*time.Second)
		}
	})
}
