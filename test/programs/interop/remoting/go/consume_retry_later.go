package main

import (
	"context"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// ConsumeRetryLater brings the message back after level 3 (10 s) with ReconsumeTimes 1.
func init() {
	register("consume/retry-later", 2*time.Minute, func(k *kit) {
		topic := k.topic(1)
		var box inbox
		group := fresh("g")
		// The client queries routes every 30 s: a member that comes second finds the group's retry topic at once.
		first := k.consume(group, topic, &box)
		time.Sleep(3 * time.Second)
		works("shutdown", first.Shutdown())
		c := k.consumer(group)
		works("subscription", c.Subscribe(topic, all(), func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			box.add(messages)
			if messages[0].ReconsumeTimes == 0 {
				return consumer.ConsumeRetryLater, nil
			}
			return consumer.ConsumeSuccess, nil
		}))
		works("start", c.Start())
		k.send(k.producer(), message(topic, "a", "again"))
		box.await(2, 80*time.Second)
		one, two := box.all()[0], box.all()[1]
		equal("reconsume times", int32(1), two.message.ReconsumeTimes)
		equal("key", "again", two.message.GetKeys())
		equal("topic", topic, two.message.Topic)
		between("time to the second delivery", 9*time.Second, 13*time.Second, two.at.Sub(one.at))
	})
}
