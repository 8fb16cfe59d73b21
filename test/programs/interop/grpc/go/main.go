// RocketMQ's Go client, by the commands that ../program.ts describes.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	mq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func must(err error) {
	if err != nil {
		fmt.Println("problem", err)
		os.Exit(1)
	}
}

func main() {
	mq.EnableSsl = false
	input := bufio.NewScanner(os.Stdin)
	config := &mq.Config{Endpoint: os.Args[1], Credentials: &credentials.SessionCredentials{}}
	switch os.Args[2] {
	case "send":
		send(config, os.Args[3], input)
	case "push":
		config.ConsumerGroup = os.Args[3]
		push(config, os.Args[4], input)
	case "lite":
		config.ConsumerGroup = os.Args[3]
		lite(config, os.Args[4], input)
	default:
		config.ConsumerGroup = os.Args[3]
		simple(config, os.Args[4], input)
	}
}

func send(config *mq.Config, topic string, input *bufio.Scanner) {
	checker := &mq.TransactionChecker{
		Check: func(*mq.MessageView) mq.TransactionResolution { return mq.COMMIT },
	}
	producer, err := mq.NewProducer(config, mq.WithTopics(topic), mq.WithTransactionChecker(checker))
	must(err)
	must(producer.Start())
	fmt.Println("ready")
	for input.Scan() {
		to, rest, _ := strings.Cut(input.Text(), " ")
		parts := strings.Split(rest, " ")
		start := time.Now()
		err := sendOne(producer, to, parts)
		tookMs := time.Since(start).Milliseconds()
		if err == nil {
			fmt.Println("sent", parts[0], tookMs)
		} else {
			fmt.Println("failed", parts[0], tookMs, strings.ReplaceAll(err.Error(), "\n", " "))
		}
	}
	must(producer.GracefulStop())
}

func sendOne(producer mq.Producer, topic string, parts []string) error {
	message := &mq.Message{Topic: topic, Body: []byte(parts[0])}
	kind, value := "", ""
	if len(parts) > 1 {
		kind, value = parts[1], parts[2]
	}
	switch kind {
	case "group":
		message.SetMessageGroup(value)
	case "delay":
		seconds, _ := strconv.Atoi(value)
		message.SetDelayTimestamp(time.Now().Add(time.Duration(seconds) * time.Second))
	case "priority":
		priority, _ := strconv.Atoi(value)
		if err := message.SetPriority(int32(priority)); err != nil {
			return err
		}
	case "lite":
		message.SetLiteTopic(value)
	case "end":
		transaction := producer.BeginTransaction()
		if _, err := producer.SendWithTransaction(context.Background(), message, transaction); err != nil {
			return err
		}
		switch value {
		case "commit":
			return transaction.Commit()
		case "rollback":
			return transaction.RollBack()
		}
		return nil
	}
	_, err := producer.Send(context.Background(), message)
	return err
}

func push(config *mq.Config, topic string, input *bufio.Scanner) {
	var refused sync.Map
	consume := func(message *mq.MessageView) mq.ConsumerResult {
		body := string(message.GetBody())
		if _, known := refused.LoadOrStore(body, true); !known && strings.HasSuffix(body, "!") {
			fmt.Println("refused", body)
			return mq.FAILURE
		}
		fmt.Println("got", body)
		return mq.SUCCESS
	}
	consumer, err := mq.NewPushConsumer(config,
		mq.WithPushAwaitDuration(5*time.Second),
		mq.WithPushSubscriptionExpressions(map[string]*mq.FilterExpression{topic: mq.SUB_ALL}),
		mq.WithPushMessageListener(&mq.FuncMessageListener{Consume: consume}),
		mq.WithPushConsumptionThreadCount(20),
		mq.WithPushMaxCacheMessageCount(1024))
	must(err)
	must(consumer.Start())
	fmt.Println("ready")
	for input.Scan() {
	}
	must(consumer.GracefulStop())
}

func lite(config *mq.Config, topic string, input *bufio.Scanner) {
	consume := func(message *mq.MessageView) mq.ConsumerResult {
		fmt.Println("got", string(message.GetBody()))
		return mq.SUCCESS
	}
	consumer, err := mq.NewLitePushConsumer(config,
		mq.NewLitePushConsumerConfig(topic, 30*time.Second),
		mq.WithPushAwaitDuration(5*time.Second),
		mq.WithPushMessageListener(&mq.FuncMessageListener{Consume: consume}),
		mq.WithPushConsumptionThreadCount(20),
		mq.WithPushMaxCacheMessageCount(1024))
	must(err)
	must(consumer.Start())
	must(consumer.SubscribeLite("a"))
	fmt.Println("ready")
	for input.Scan() {
	}
	must(consumer.GracefulStop())
}

func simple(config *mq.Config, topic string, input *bufio.Scanner) {
	consumer, err := mq.NewSimpleConsumer(config,
		mq.WithSimpleAwaitDuration(5*time.Second),
		mq.WithSimpleSubscriptionExpressions(map[string]*mq.FilterExpression{topic: mq.SUB_ALL}))
	must(err)
	must(consumer.Start())
	fmt.Println("ready")
	go func() {
		for {
			// An error is usual: MESSAGE_NOT_FOUND.
			messages, err := consumer.Receive(context.Background(), 16, 30*time.Second)
			if err != nil {
				time.Sleep(200 * time.Millisecond)
			}
			for _, message := range messages {
				if err := consumer.Ack(context.Background(), message); err != nil {
					fmt.Println("problem", strings.ReplaceAll(err.Error(), "\n", " "))
				}
				fmt.Println("got", string(message.GetBody()))
			}
		}
	}()
	for input.Scan() {
	}
	must(consumer.GracefulStop())
}
