package main

import (
	"context"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// The broker routes a reply to its requester; a request without a reply times out.
func init() {
	register("request/reply", time.Minute, func(k *kit) {
		topic := k.topic(2)
		responses := k.producer()
		var box inbox
		c := k.consumer(fresh("g"))
		works("subscription", c.Subscribe(topic, all(), func(ctx context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			box.add(messages)
			for _, m := range messages {
				if m.GetProperty(primitive.PropertyCorrelationID) == "" {
					continue
				}
				reply := primitive.NewMessage(m.GetProperty(primitive.PropertyCluster)+"_REPLY_TOPIC", []byte("re: "+string(m.Body)))
				reply.WithProperty(primitive.PropertyMsgType, "reply")
				reply.WithProperty(primitive.PropertyCorrelationID, m.GetProperty(primitive.PropertyCorrelationID))
				reply.WithProperty(primitive.PropertyMessageReplyToClient, m.GetProperty(primitive.PropertyMessageReplyToClient))
				reply.WithProperty(primitive.PropertyMessageTTL, m.GetProperty(primitive.PropertyMessageTTL))
				if _, err := responses.SendSync(ctx, reply); err != nil {
					return consumer.ConsumeRetryLater, err
				}
			}
			return consumer.ConsumeSuccess, nil
		}))
		works("start", c.Start())
		p := k.producer()
		k.send(p, message(topic, "a", "warm"))
		box.await(1, 40*time.Second)
		// This client registers its group a second after its start; no reply finds it before that.
		time.Sleep(2500 * time.Millisecond)
		for _, key := range keys("q", 0, 10) {
			response, err := p.Request(context.Background(), 5*time.Second, message(topic, "a", key))
			works("request", err)
			equal("response", "re: body of "+key, string(response.Body))
		}
	})
	register("request/timeout", time.Minute, func(k *kit) {
		topic := k.topic(1)
		p := k.producer()
		k.send(p, message(topic, "a", "warm"))
		start := time.Now()
		_, err := p.Request(context.Background(), 2*time.Second, message(topic, "a", "anybody"))
		that(err != nil && strings.Contains(err.Error(), "wait reply message timeout"), "a request timeout, got %v", err)
		between("time until the timeout", 1900*time.Millisecond, 4*time.Second, time.Since(start))
	})
}
