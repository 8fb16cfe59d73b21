package main

import (
	"context"
	"fmt"
	"math/rand"
	"strings"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/admin"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

// A scenario's fixture: unique names, clients that are closed after it, and common steps.
type kit struct {
	lock    sync.Mutex
	closing []func()
	notes   []string
}

func fresh(hint string) string {
	return fmt.Sprintf("interop_go_%s_%x%04x", hint, time.Now().UnixMilli()%100_000_000, rand.Intn(1<<16))
}

func servers() []string {
	return strings.Split(options.namesrv, ";")
}

func resolver() primitive.NsResolver {
	return primitive.NewPassthroughResolver(servers())
}

func keys(prefix string, from, to int) []string {
	var all []string
	for i := from; i < to; i++ {
		all = append(all, fmt.Sprintf("%s%d", prefix, i))
	}
	return all
}

func message(topic, tag, key string) *primitive.Message {
	return primitive.NewMessage(topic, []byte("body of "+key)).WithTag(tag).WithKeys([]string{key})
}

func (k *kit) onClose(f func()) {
	k.lock.Lock()
	defer k.lock.Unlock()
	k.closing = append(k.closing, f)
}

func (k *kit) close() {
	k.lock.Lock()
	defer k.lock.Unlock()
	for i := len(k.closing) - 1; i >= 0; i-- {
		k.closing[i]()
	}
}

func (k *kit) note(format string, args ...interface{}) {
	k.lock.Lock()
	defer k.lock.Unlock()
	k.notes = append(k.notes, fmt.Sprintf(format, args...))
}

func (k *kit) allNotes() []string {
	k.lock.Lock()
	defer k.lock.Unlock()
	return append([]string(nil), k.notes...)
}

type adminClient interface {
	CreateTopic(ctx context.Context, opts ...admin.OptionCreate) error
	DeleteTopic(ctx context.Context, opts ...admin.OptionDelete) error
	GetAllSubscriptionGroup(ctx context.Context, brokerAddr string, timeoutMillis time.Duration) (*admin.SubscriptionGroupWrapper, error)
	FetchAllTopicList(ctx context.Context) (*admin.TopicList, error)
	FetchPublishMessageQueues(ctx context.Context, topic string) ([]*primitive.MessageQueue, error)
}

func (k *kit) admin() adminClient {
	client, err := admin.NewAdmin(admin.WithResolver(resolver()))
	works("admin client", err)
	return client
}

// Creates a topic with this many queues, and waits until the name servers know it.
func (k *kit) topic(queues int) string {
	topic := fresh("t")
	client := k.admin()
	works("creation of topic "+topic, client.CreateTopic(context.Background(), admin.WithTopicCreate(topic), admin.WithBrokerAddrCreate(leader()),
		admin.WithReadQueueNums(queues), admin.WithWriteQueueNums(queues)))
	eventually("a route for the new topic "+topic, 10*time.Second, func() bool {
		list, err := client.FetchAllTopicList(context.Background())
		if err != nil {
			return false
		}
		for _, name := range list.TopicList {
			if name == topic {
				return true
			}
		}
		return false
	})
	return topic
}

func (k *kit) producer(opts ...producer.Option) rocketmq.Producer {
	p, err := rocketmq.NewProducer(append([]producer.Option{producer.WithNsResolver(resolver()), producer.WithGroupName(fresh("p")),
		producer.WithInstanceName(fresh("i"))}, opts...)...)
	works("new producer", err)
	works("start of the producer", p.Start())
	k.onClose(func() { p.Shutdown() })
	return p
}

func (k *kit) transactionProducer(listener primitive.TransactionListener) rocketmq.TransactionProducer {
	p, err := rocketmq.NewTransactionProducer(listener, producer.WithNsResolver(resolver()), producer.WithGroupName(fresh("p")), producer.WithInstanceName(fresh("i")))
	works("new transaction producer", err)
	works("start of the transaction producer", p.Start())
	k.onClose(func() { p.Shutdown() })
	return p
}

// Returns a consumer that is not started yet.
func (k *kit) consumer(group string, opts ...consumer.Option) rocketmq.PushConsumer {
	c, err := rocketmq.NewPushConsumer(append([]consumer.Option{consumer.WithNsResolver(resolver()), consumer.WithGroupName(group),
		consumer.WithInstance(fresh("i")), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)}, opts...)...)
	works("new consumer", err)
	var once sync.Once
	k.onClose(func() { once.Do(func() { c.Shutdown() }) })
	return c
}

func all() consumer.MessageSelector {
	return consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}
}

// A started consumer of everything in the topic.
func (k *kit) consume(group, topic string, inbox *inbox, opts ...consumer.Option) rocketmq.PushConsumer {
	c := k.consumer(group, opts...)
	works("subscription", c.Subscribe(topic, all(), inbox.take))
	works("start of the consumer", c.Start())
	return c
}

func (k *kit) send(p rocketmq.Producer, m *primitive.Message) *primitive.SendResult {
	result, err := p.SendSync(context.Background(), m)
	works("send", err)
	equal("send status", primitive.SendOK, result.Status)
	return result
}

func (k *kit) sendAll(p rocketmq.Producer, topic, tag string, keys []string) {
	for _, key := range keys {
		k.send(p, message(topic, tag, key))
	}
}

type item struct {
	message *primitive.MessageExt
	at      time.Time
}

// The messages delivered to consumers, in order of arrival.
type inbox struct {
	lock  sync.Mutex
	items []item
}

func (b *inbox) add(messages []*primitive.MessageExt) {
	b.lock.Lock()
	defer b.lock.Unlock()
	for _, m := range messages {
		b.items = append(b.items, item{m, time.Now()})
	}
}

func (b *inbox) take(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	b.add(messages)
	return consumer.ConsumeSuccess, nil
}

func (b *inbox) all() []item {
	b.lock.Lock()
	defer b.lock.Unlock()
	return append([]item(nil), b.items...)
}

func (b *inbox) size() int {
	return len(b.all())
}

func (b *inbox) keys() []string {
	var keys []string
	for _, one := range b.all() {
		keys = append(keys, one.message.GetKeys())
	}
	return keys
}

func (b *inbox) await(count int, limit time.Duration) {
	for end := time.Now().Add(limit); b.size() < count; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			panic(fmt.Sprintf("expected %d consumed messages within %v, got %d", count, limit, b.size()))
		}
	}
}

// Waits for the expected keys, then a moment longer for anything that should not arrive.
func (b *inbox) awaitExactlyOnce(expected []string, limit time.Duration) {
	for end := time.Now().Add(limit); b.size() < len(expected) && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
	}
	time.Sleep(700 * time.Millisecond)
	exactlyOnce("consumed", expected, b.keys())
}
