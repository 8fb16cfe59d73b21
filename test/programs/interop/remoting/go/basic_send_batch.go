package main

import (
	"context"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// A batch is stored in one queue as single messages with consecutive offsets.
func init() {
	register("basic/send-batch", time.Minute, func(k *kit) {
		topic := k.topic(4)
		var batch []*primitive.Message
		for _, key := range keys("k", 0, 50) {
			batch = append(batch, message(topic, "a", key))
		}
		result, err := k.producer().SendSync(context.Background(), batch...)
		works("batch", err)
		equal("send status", primitive.SendOK, result.Status)
		var box inbox
		k.consume(fresh("g"), topic, &box)
		box.awaitExactlyOnce(keys("k", 0, 50), 40*time.Second)
		for _, one := range box.all() {
			equal("queue", result.MessageQueue.QueueId, one.message.Queue.QueueId)
			equal("key at its offset", keys("k", 0, 50)[one.message.QueueOffset-result.QueueOffset], one.message.GetKeys())
		}
	})
}
