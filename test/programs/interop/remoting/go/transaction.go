package main

import (
	"context"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// Returns one state for the local transaction, and another for the transaction check.
type listener struct {
	first, later primitive.LocalTransactionState
	lock         sync.Mutex
	asked        []*primitive.MessageExt
}

func (v *listener) ExecuteLocalTransaction(*primitive.Message) primitive.LocalTransactionState {
	return v.first
}

func (v *listener) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	v.lock.Lock()
	defer v.lock.Unlock()
	v.asked = append(v.asked, m)
	return v.later
}

// Commit delivers, rollback drops, a transaction check resolves an unknown state. The limit is for transactionCheckInterval=30000.
func init() {
	register("transaction/commit-rollback", time.Minute, func(k *kit) {
		topic := k.topic(2)
		var box inbox
		k.consume(fresh("g"), topic, &box)
		for _, state := range []primitive.LocalTransactionState{primitive.RollbackMessageState, primitive.CommitMessageState} {
			p := k.transactionProducer(&listener{first: state, later: primitive.RollbackMessageState})
			for i := 0; i < 5; i++ {
				key := keys("rolled", i, i+1)[0]
				if state == primitive.CommitMessageState {
					key = keys("committed", i, i+1)[0]
				}
				result, err := p.SendMessageInTransaction(context.Background(), message(topic, "a", key))
				works("send in transaction", err)
				equal("send status", primitive.SendOK, result.Status)
			}
		}
		box.awaitExactlyOnce(keys("committed", 0, 5), 40*time.Second)
	})
	register("transaction/check-back", 3*time.Minute, func(k *kit) {
		topic := k.topic(2)
		var box inbox
		k.consume(fresh("g"), topic, &box)
		listener := &listener{first: primitive.UnknowState, later: primitive.CommitMessageState}
		_, err := k.transactionProducer(listener).SendMessageInTransaction(context.Background(), message(topic, "a", "doubtful"))
		works("send in transaction", err)
		time.Sleep(3 * time.Second)
		equal("messages delivered before the check", 0, box.size())
		box.awaitExactlyOnce([]string{"doubtful"}, 120*time.Second)
		equal("times asked back", 1, len(listener.asked))
		equal("key asked about", "doubtful", listener.asked[0].GetKeys())
	})
}
