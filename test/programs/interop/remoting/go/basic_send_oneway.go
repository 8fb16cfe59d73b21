package main

import (
	"context"
	"time"
)

// One-way sends are stored although nobody waits for an response.
func init() {
	register("basic/send-oneway", time.Minute, func(k *kit) {
		topic := k.topic(4)
		p := k.producer()
		for _, key := range keys("k", 0, 100) {
			works("one-way send", p.SendOneWay(context.Background(), message(topic, "a", key)))
		}
		var box inbox
		k.consume(fresh("g"), topic, &box)
		box.awaitExactlyOnce(keys("k", 0, 100), 40*time.Second)
	})
}
