package main

import (
	"fmt"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
)

// Tag and SQL92 subscriptions deliver only matching messages. The second needs enablePropertyFilter=true.
func init() {
	cases := []struct {
		kind       consumer.ExpressionType
		expression string
		wanted     func(i int) bool
	}{
		{consumer.TAG, "t0 || t2", func(i int) bool { return i%3 != 1 }},
		{consumer.SQL92, "n BETWEEN 5 AND 8", func(i int) bool { return i >= 5 && i <= 8 }},
		{consumer.SQL92, "colour IN ('red', 'blue') AND NOT (n > 20)", func(i int) bool { return i%3 != 1 && i <= 20 }},
		{consumer.SQL92, "rare IS NULL OR n = 10", func(i int) bool { return i%5 != 0 || i == 10 }},
	}
	register("consume/filters", 3*time.Minute, func(k *kit) {
		topic := k.topic(2)
		p := k.producer()
		for i := 0; i < 30; i++ {
			m := message(topic, fmt.Sprintf("t%d", i%3), fmt.Sprintf("k%d", i))
			m.WithProperty("n", fmt.Sprint(i))
			m.WithProperty("colour", []string{"red", "green", "blue"}[i%3])
			if i%5 == 0 {
				m.WithProperty("rare", "yes")
			}
			k.send(p, m)
		}
		for _, one := range cases {
			var wanted []string
			for i := 0; i < 30; i++ {
				if one.wanted(i) {
					wanted = append(wanted, fmt.Sprintf("k%d", i))
				}
			}
			var box inbox
			c := k.consumer(fresh("g"))
			works("subscription", c.Subscribe(topic, consumer.MessageSelector{Type: one.kind, Expression: one.expression}, box.take))
			works("start", c.Start())
			box.awaitExactlyOnce(wanted, 40*time.Second)
		}
	})
}
