#!/bin/sh
# Subject   the producer of RocketMQ's remoting client for Go (github.com/apache/rocketmq-client-go/v2)
# Versions  2.1.2
# Input     the route of a topic with four queues at broker a, and "orderTopicConf":"a:2;b:2". A name
#           server with orderMessageEnable returns that after mqadmin updateOrderConf, while b is down.
# Expected  the selector chooses among a:0 a:1 b:0 b:1, as in Java (topicRouteData2TopicPublishInfo).
#           Go's routeData2PublishInfo has the same code.
# Seen      the route's decoder never reads the field, so that code never runs:
#               queues: a:0 a:1 a:2 a:3
# Matters   to whoever fixes a topic's queues to keep keys in order: Go's keys move when a broker
#           leaves or joins. Use a selector with its own list of queues.
# Needs     Go 1.24
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

cat >main.go <<'GO'
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

const route = `{"brokerDatas":[{"brokerAddrs":{"0":"127.0.0.1:9"},"brokerName":"a","cluster":"C"}],
"filterServerTable":{},"orderTopicConf":"a:2;b:2",
"queueDatas":[{"brokerName":"a","perm":6,"readQueueNums":4,"topicSysFlag":0,"writeQueueNums":4}]}`

func serveRoutes(listener net.Listener) {
	connection, err := listener.Accept()
	must(err)
	go serveRoutes(listener)
	var lengths [2]uint32
	for binary.Read(connection, binary.BigEndian, &lengths) == nil {
		frame := make([]byte, lengths[0]-4)
		_, err := io.ReadFull(connection, frame)
		must(err)
		var request struct{ Opaque int }
		must(json.Unmarshal(frame[:lengths[1]], &request))
		header := fmt.Sprintf(`{"code":0,"flag":1,"language":"JAVA","opaque":%d}`, request.Opaque)
		lengths = [2]uint32{uint32(4 + len(header) + len(route)), uint32(len(header))}
		must(binary.Write(connection, binary.BigEndian, lengths))
		fmt.Fprint(connection, header+route)
	}
}

type selector struct{}

func (selector) Select(_ *primitive.Message, queues []*primitive.MessageQueue, _ string) *primitive.MessageQueue {
	line := "queues:"
	for _, queue := range queues {
		line += fmt.Sprintf(" %s:%d", queue.BrokerName, queue.QueueId)
	}
	fmt.Println(line)
	os.Exit(0)
	return nil
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	go serveRoutes(listener)
	sender, err := producer.NewDefaultProducer(
		producer.WithNameServer([]string{listener.Addr().String()}), producer.WithQueueSelector(selector{}))
	must(err)
	must(sender.Start())
	_, err = sender.SendSync(context.Background(), primitive.NewMessage("T", []byte("x")))
	must(err)
}
GO

go mod init finding 2>/dev/null
go get github.com/apache/rocketmq-client-go/v2/producer@v2.1.2 2>/dev/null
go build -o finding .
HOME="$PWD" ./finding 2>/dev/null | grep '^queues' | tee seen

echo 'queues: a:0 a:1 a:2 a:3' | diff - seen && echo "As described."
