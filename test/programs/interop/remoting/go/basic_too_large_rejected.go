package main

import (
	"context"
	"math/rand"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/producer"
)

// A message above the broker's limit is rejected, and the connection lives on.
func init() {
	register("basic/too-large-rejected", time.Minute, func(k *kit) {
		topic := k.topic(1)
		p := k.producer(producer.WithSendMsgTimeout(10*time.Second), producer.WithRetry(0))
		m := message(topic, "a", "large")
		m.Body = make([]byte, 5<<20)
		rand.Read(m.Body)
		_, err := p.SendSync(context.Background(), m)
		that(err != nil, "a rejection of 5 MiB, got success")
		k.note("error: %v", err)
		that(strings.Contains(err.Error(), "CODE: 13") || strings.Contains(err.Error(), "message is illegal"), "code 13, got %v", err)
		k.send(p, message(topic, "a", "afterwards"))
	})
}
