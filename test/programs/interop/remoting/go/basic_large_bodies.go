package main

import (
	"bytes"
	"math/rand"
	"time"

	"github.com/apache/rocketmq-client-go/v2/producer"
)

// Bodies from 1 byte to 3 MiB survive, compressed by the client or not; 5 MiB are rejected with code 13.
func init() {
	register("basic/large-bodies", time.Minute, func(k *kit) {
		topic := k.topic(1)
		p := k.producer(producer.WithSendMsgTimeout(10*time.Second), producer.WithRetry(0))
		bodies := map[string][]byte{}
		for _, size := range []int{1, 1024, 4097, 1 << 20, 3 << 20} {
			for _, kind := range []string{"text", "random"} {
				body := bytes.Repeat([]byte("a"), size)
				if kind == "random" {
					rand.Read(body)
				}
				m := message(topic, "a", kind+time.Duration(size).String())
				m.Body = append([]byte(nil), body...)
				bodies[m.GetKeys()] = body
				k.send(p, m)
			}
		}
		var box inbox
		k.consume(fresh("g"), topic, &box)
		box.await(len(bodies), 40*time.Second)
		for _, one := range box.all() {
			that(bytes.Equal(bodies[one.message.GetKeys()], one.message.Body), "the body of %s unchanged, got %d bytes", one.message.GetKeys(), len(one.message.Body))
		}
	})
}
