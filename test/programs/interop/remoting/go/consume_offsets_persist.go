package main

import "time"

// A group that starts at the first offset receives every message exactly once, and continues where it stopped.
func init() {
	register("consume/offsets-persist", 2*time.Minute, func(k *kit) {
		topic := k.topic(4)
		group := fresh("g")
		p := k.producer()
		k.sendAll(p, topic, "a", keys("k", 0, 300))
		var box inbox
		c := k.consume(group, topic, &box)
		box.awaitExactlyOnce(keys("k", 0, 300), 40*time.Second)
		works("shutdown", c.Shutdown())
		k.sendAll(p, topic, "a", keys("l", 0, 50))
		var later inbox
		k.consume(group, topic, &later)
		later.awaitExactlyOnce(keys("l", 0, 50), 40*time.Second)
	})
}
