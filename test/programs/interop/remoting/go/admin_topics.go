package main

import (
	"context"
	"time"

	"github.com/apache/rocketmq-client-go/v2/admin"
)

// Topics are created, listed, shown with their queues and deleted; groups are listed.
func init() {
	register("admin/topics", time.Minute, func(k *kit) {
		topic := k.topic(5)
		client := k.admin()
		queues, err := client.FetchPublishMessageQueues(context.Background(), topic)
		works("queues of the topic", err)
		equal("queues", 5, len(queues))
		var box inbox
		group := fresh("g")
		k.consume(group, topic, &box)
		k.sendAll(k.producer(), topic, "a", keys("k", 0, 10))
		box.awaitExactlyOnce(keys("k", 0, 10), 40*time.Second)
		groups, err := client.GetAllSubscriptionGroup(context.Background(), leader(), 5*time.Second)
		works("list of groups", err)
		_, there := groups.SubscriptionGroupTable[group]
		that(there, "group %s in the list", group)
		works("deletion", client.DeleteTopic(context.Background(), admin.WithTopicDelete(topic), admin.WithBrokerAddrDelete(leader()), admin.WithNameSrvAddr(servers())))
		eventually("the deleted topic to leave the list", 10*time.Second, func() bool {
			list, err := client.FetchAllTopicList(context.Background())
			works("list of topics", err)
			for _, name := range list.TopicList {
				if name == topic {
					return false
				}
			}
			return true
		})
	})
}
