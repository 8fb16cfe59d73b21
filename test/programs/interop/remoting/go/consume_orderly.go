package main

import (
	"context"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

// Orderly consumers keep every queue's order.
func init() {
	register("consume/orderly", 2*time.Minute, func(k *kit) {
		topic := k.topic(4)
		group := fresh("g")
		p := k.producer(producer.WithQueueSelector(producer.NewHashQueueSelector()))
		for i, key := range keys("k", 0, 200) {
			m := message(topic, "a", key)
			m.WithShardingKey(keys("s", i%7, i%7+1)[0])
			k.send(p, m)
		}
		var box inbox
		for i := 0; i < 2; i++ {
			c := k.consumer(group, consumer.WithConsumerOrder(true))
			works("subscription", c.Subscribe(topic, all(), func(ctx context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
				return box.take(ctx, messages...)
			}))
			works("start", c.Start())
		}
		eventually("200 different messages", 90*time.Second, func() bool {
			seen := map[string]bool{}
			for _, key := range box.keys() {
				seen[key] = true
			}
			return len(seen) == 200
		})
		last := map[int]int64{}
		for _, one := range box.all() {
			queue := one.message.Queue.QueueId
			that(one.message.QueueOffset <= last[queue], "queue %d in order, next %d, got %d", queue, last[queue], one.message.QueueOffset)
			if one.message.QueueOffset == last[queue] {
				last[queue]++
			}
		}
	})
}
